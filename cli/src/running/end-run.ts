import { type NamedRun, type RunRef, stopRun } from "@dekuper/client";
import type { CommandContext } from "../context.ts";
import { followerOf, keep, keepingOf } from "./keeping.ts";
import { isRunning } from "./namesakes.ts";
import { originOf } from "./project.ts";
import { noteRun, unlessNewer } from "./run-notes.ts";

/** Stops a run for the user, and records why. A process that follows it still downloads the result, but hires no other provider. */
export async function endRun(
  context: CommandContext,
  run: RunRef & Pick<NamedRun, "state" | "orderedAt">,
  { reason, now = false }: { readonly reason: "requested" | "replaced"; readonly now?: boolean },
): Promise<void> {
  const session = await context.session();
  const { market, links } = session;
  const { taskId } = run;
  // If the clock stands already, something else has stopped the run.
  const why = isRunning(session, run) ? { reason, by: "command" } : undefined;
  if (why !== undefined) noteRun(session, taskId, { ...originOf(session, taskId), ended: why });
  const keeping = keepingOf(session, taskId);
  const isFollowed = followerOf(keeping) !== undefined;
  if (keeping !== undefined && isFollowed)
    unlessNewer(session, () => keep(session, taskId, { ...keeping, isSettled: true }));
  if (run.state === "completed" || run.state === "left") return;
  await stopRun({ market, links, run, now, why, signal: context.signal });
  noteRun(session, taskId, { isStopped: true });
  if (keeping?.keepsUntil !== undefined)
    return void unlessNewer(session, () => keep(session, taskId, { ...keeping, keepsUntil: undefined }));
  const folder = reason === "replaced" ? (keeping?.folder ?? "") : "";
  if (!isFollowed) unlessNewer(session, () => keep(session, taskId, { folder, isSettled: true }));
}
