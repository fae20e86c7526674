import type { RunStatus } from "@dekuper/protocol";
import { restoresFiles } from "../../data/restore.ts";
import type { HiredLease } from "../../model/run.ts";

type Seen = Pick<RunStatus, "phase" | "attempt" | "checkpoint" | "output">;

/** Says what the workers of a new attempt go on from. `before` is the last status of the earlier attempt. */
export function restartWords(
  lease: Partial<Pick<HiredLease, "checkpoint" | "output" | "features">>,
  before: Seen,
  now: Seen,
): string {
  // If the pause between the attempts was seen, anything newer may be the new attempt's own.
  const seen = before.phase === "running" ? [lease, before, now] : [lease, before];
  const hasCheckpoint = seen.some(({ checkpoint }) => checkpoint !== undefined);
  const hasFiles = seen.some(({ output }) => output !== undefined);
  const isRestored = hasFiles && restoresFiles(lease);
  const from = hasCheckpoint ? "the last checkpoint" : isRestored ? "their saved files" : "the beginning";
  const lacks = hasFiles && !isRestored ? " This provider restores /output, but not the working folder." : "";
  return `All workers start again from ${from}: attempt ${now.attempt}.${lacks}`;
}
