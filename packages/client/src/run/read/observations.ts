/** What a failed run's pods have observed. */
import type { Incident } from "../../model/incidents.ts";

export type RefusedHost = Pick<Extract<Incident, { kind: "host-refused" }>, "host" | "port" | "reason">;

export interface Observations {
  /** True if the setup failed, so that the command did not start. */
  readonly isSetup: boolean;
  /** The hosts that the task was not allowed to reach shortly before its end, the latest last. */
  readonly refused: readonly RefusedHost[];
}

export const observationsOf = (incidents: readonly Incident[]): Observations => ({
  isSetup: incidents.some((one) => one.kind === "failure" && one.stage === "setup"),
  refused: incidents.filter((one) => one.kind === "host-refused"),
});
