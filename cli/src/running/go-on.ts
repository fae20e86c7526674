import {
  findRun as findCurrent,
  isSameWork,
  type PreparedTask,
  providersOf,
  type Run,
} from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import { DekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import { findRun, named, nameOf } from "../consumer/find-run.ts";
import type { CommandContext } from "../context.ts";
import { shortId } from "../output/format.ts";
import { FOLLOWED_RUN } from "./detach.ts";
import { checkpointsOf } from "./follow.ts";
import { followerOf, keepingOf } from "./keeping.ts";
import { goOnElsewhere } from "./replace.ts";

/** Finds a run of the same work that is still going on, whose result this machine still lacks, or whose provider was lost. */
export async function goOn(
  context: CommandContext,
  task: PreparedTask,
  file: string,
): Promise<Run | undefined> {
  const session = await context.session();
  const { market, runs: store } = session;
  const { out, progress, signal, env } = context;
  const own = env[FOLLOWED_RUN];
  const running = own ? await store.load(own as Hex) : await findCurrent({ market, store, task, signal });
  const found = running ?? (await findEnded(context, task, file));
  if (found === undefined) return undefined;
  const follower = followerOf(keepingOf(session, found.taskId));
  if (follower !== undefined) {
    const name = nameOf(named(found));
    throw new DekuperError("WRONG_STATE", `Process ${follower} follows ${name} already.`, {
      hint: `\`dekuper logs ${name} -f\` shows its log; --new starts another run.`,
    });
  }
  progress.clear();
  out.note(`Going on with run ${shortId(found.taskId)} at ${providersOf(found)}. --new starts another.`);
  return found;
}

async function findEnded(
  context: CommandContext,
  task: PreparedTask,
  file: string,
): Promise<Run | undefined> {
  const session = await context.session();
  for (const run of await session.runs.all()) {
    const keeping = keepingOf(session, run.taskId);
    if (keeping?.isSettled !== false) continue;
    if (!(await isSameWork(run, task, context.signal))) continue;
    // It may never have been ordered.
    const ended = await findRun(session, run.taskId).catch(() => undefined);
    if (ended?.state === "completed" || followerOf(keeping) !== undefined) return run;
    const lost = ended?.leases.findIndex(({ state }) => state !== "completed") ?? 0;
    if (ended === undefined || (await checkpointsOf(session, run)(lost).newest()) === undefined) continue;
    if (context.out.isInteractive)
      await context.confirm(
        `${nameOf(named(run))} lost its provider. Continue at another one from the last checkpoint?`,
      );
    // The new provider begins with an empty /output.
    await (await folderSink(keeping.folder, { salt: run.spec.salt })).preserve();
    return goOnElsewhere(context, { run, site: lost, task, file });
  }
  return undefined;
}
