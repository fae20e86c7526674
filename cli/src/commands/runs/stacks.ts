import type { StacksOfWorker } from "@dekuper/client";
import { describeRanks } from "@dekuper/protocol";
import type { Handler } from "../../context/handler.ts";
import type { Terminal } from "../../output/terminal.ts";
import { orGroup } from "../../runs/find-group.ts";
import { findLaunchedRun } from "../../runs/find-run.ts";
import { forEachMember, isRunning, requireMembers } from "./each-member.ts";
import { readRank, waitForWorkersToStart } from "./worker.ts";

interface Options {
  readonly worker?: string;
  readonly all?: boolean;
}

const runStacks: Handler<Options> = async (context, [text = ""], { worker, all = false }) => {
  const { run, session } = await findLaunchedRun(context, text, { waits: true, prefersActive: true });
  context.progress.step("asking the workers");
  await Promise.all(run.leases.map((lease) => waitForWorkersToStart(context, session, lease)));
  const reader = session.dekuper.read(run, context.signal);
  const workers = await reader.stacks(
    worker === undefined ? undefined : [readRank(worker, await reader.workerCount())],
  );
  context.progress.clear();
  return {
    json: { taskId: run.taskId, name: run.name, workers },
    print: (out) => printStacks(out, workers, all),
  };
};

/** `dekuper stacks [RUN]`: shows where a run's Python processes are, without disturbing them. */
export const stacks = orGroup(runStacks, (context, group, _, options) =>
  forEachMember(context, group, requireMembers(group, isRunning, "is running"), (run) =>
    runStacks(context, [run.id], options),
  ),
);

/** Prints equal stacks once. The largest group comes first, so the odd ranks are last. */
export function printStacks(out: Terminal, workers: readonly StacksOfWorker[], all: boolean): void {
  const threads = workers.flatMap(({ worker, stacks = [] }) => stacks.map((stack) => ({ ...stack, worker })));
  const ranks = threads.filter(({ rank }) => rank !== undefined);
  const others = threads.filter(({ rank }) => rank === undefined);
  const groups = [
    ...Map.groupBy(ranks, ({ frames, isStopped }) => JSON.stringify([frames, isStopped])).values(),
  ];
  const sections = [
    ...groups
      .sort((a, b) => b.length - a.length)
      .map((alike) => {
        const names = describeRanks([...new Set(alike.map(({ rank = 0 }) => rank))].sort((a, b) => a - b));
        const { place, isStopped, frames = [] } = alike[0] ?? {};
        return { title: `${names}${isStopped ? ", stopped by a signal," : ""} at ${place}`, frames };
      }),
    ...(all ? others : []).map(({ worker, pid, thread, frames }) => ({
      title: `worker-${worker}, process ${pid}${thread === undefined ? "" : `, thread ${thread}`}`,
      frames,
    })),
  ];
  for (const [at, { title, frames }] of sections.entries()) {
    if (at > 0) out.line();
    out.line(out.bold(title));
    for (const frame of frames) out.line(`  ${frame.file}:${frame.line}, in ${frame.function}`);
  }
  const silent = workers.filter(({ stacks }) => stacks === undefined).map(({ worker }) => `worker-${worker}`);
  if (silent.length > 0) out.warningParagraph(`No answer from ${silent.join(", ")}.`);
  if (threads.length === 0)
    out.paragraph("No process runs CPython 3.8 to 3.15, so there are no stacks to show.");
  else if (!all && others.length > 0) {
    out.line();
    out.line(out.dim("--all adds launchers, data loaders and background threads."));
  }
}
