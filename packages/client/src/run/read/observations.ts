/** What a failed run's pods have observed. Only for agents up to 0.5.0 does it come from the sentences that they log. */
import type { Incident } from "../../model/incidents.ts";

export type RefusedHost = Pick<Extract<Incident, { kind: "host-refused" }>, "host" | "port" | "reason">;

export interface Observations {
  /** True if the setup failed, so that the command did not start. */
  readonly isSetup: boolean;
  /** The hosts that the task was not allowed to reach, the latest last. */
  readonly refused: readonly RefusedHost[];
  /** True if the pods sent these facts as data. The hosts were then refused shortly before the end. */
  readonly isReported: boolean;
}

export function observationsOf(incidents: readonly Incident[], log: string): Observations {
  const failures = incidents.filter((one) => one.kind === "failure");
  if (failures.length === 0)
    return { isSetup: log.includes(RELEASED_SETUP_NOTE), refused: refusedHostsInLog(log), isReported: false };
  return {
    isSetup: failures.some(({ stage }) => stage === "setup"),
    refused: incidents.filter((one) => one.kind === "host-refused"),
    isReported: true,
  };
}

const RELEASED_SETUP_NOTE = "setup failed, so the command did not start";
const RELEASED_NETWORK_NOTE =
  /^.{0,40}dekuper: network: (\w[\w.-]*) (is not in the task's network|leads to|has no address)(.*)/gm;
const URL_PATTERN = /\b(https?):\/\/([\w.-]+)(?::(\d+))?/g;

function refusedHostsInLog(log: string): RefusedHost[] {
  const urls = [...log.matchAll(URL_PATTERN)];
  return [...log.matchAll(RELEASED_NETWORK_NOTE)].map(([, host = "", verb = "", rest = ""]) => {
    // The note has no port, but the program's own error has the URL.
    const [, scheme, , port = scheme === "http" ? 80 : 443] = urls.findLast((url) => url[2] === host) ?? [];
    const isPrivate = verb === "leads to" && rest.includes("`internet.privateHosts`");
    const reason = verb.startsWith("is not") ? "unlisted" : isPrivate ? "private" : "unreachable";
    return { host, port: Number(port), reason };
  });
}
