import { type Run, readableRuns } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import type { Session } from "../session.ts";
import { followerOf, keep, keepingOf } from "./keeping.ts";

/**
 * A resumed run has the salt of the earlier one, so a sink cannot tell their folders apart. This lets a run take over the folder of the
 * run that it goes on from, and throws `PATH_INVALID` if the folder has the result of a later one.
 */
export async function claimFolder(session: Session, run: Run, folder: string): Promise<void> {
  const earlier = new Set<string>();
  for (let { after } = run.spec; after !== undefined && !earlier.has(after); ) {
    earlier.add(after);
    const keeping = keepingOf(session, after);
    // The earlier run must not be revived beside this one.
    if (keeping !== undefined && followerOf(keeping) === undefined)
      keep(session, after, {
        ...keeping,
        isSettled: true,
        folder: keeping.folder === folder ? "" : keeping.folder,
      });
    after = (await session.runs.load(after))?.spec.after;
  }
  for (const { taskId, spec } of await readableRuns(session.runs)) {
    const isOther = spec.salt === run.spec.salt && taskId !== run.taskId && !earlier.has(taskId);
    if (isOther && keepingOf(session, taskId)?.folder === folder)
      throw new DekuperError("PATH_INVALID", `${folder} has the result of run ${taskId.slice(0, 10)}.`, {
        details: { path: folder },
        hint: "Give another folder with --to.",
      });
  }
}
