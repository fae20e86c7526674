import type { Digest } from "@dekuper/protocol";
import type { Entry } from "./ledger.ts";
import type { Machine } from "./machine.ts";
import type { Output, Pod } from "./pod.ts";
import { short } from "./world.ts";

/** Checks that all of a pod's work is on the user's machine when its provider is told that it may delete the result. */
export function requireArrived(machine: Machine, pod: Pod, entry: Entry | undefined, digest: Digest): void {
  const { round, site } = pod;
  if (entry === undefined || round?.result?.statement.delivery !== digest) return;
  const { id, folder = "" } = entry.record;
  const fail = (what: string): void =>
    site.world.fail("nothing is acknowledged before it is here", `Run ${short(id)} lacks ${what}.`);
  const sink = machine.folders.get(folder);
  const bytes = sink?.files.get("result");
  const output: Output | undefined = bytes && JSON.parse(Buffer.from(bytes).toString());
  const isEmpty = sink !== undefined && round.result.statement.outcome === "Stopped";
  if (output === undefined ? !isEmpty : output.taskId !== pod.taskId || output.round !== round.number)
    fail("its result");
  if (round.checkpoint !== undefined && machine.newestCheckpoints.get(id) !== round.checkpoint.digest)
    fail("its final checkpoint");
}
