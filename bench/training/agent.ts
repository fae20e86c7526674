import { globSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { podOf } from "../../devnet/market/src/demo/pod.ts";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { podPids } from "../../test/kit/faults.ts";
import { FollowedRun } from "../../test/kit/followed-run.ts";
import type { TestMarket } from "../../test/kit/market.ts";
import { smallTask } from "../../test/kit/tasks.ts";
import { newestRelease } from "../../test/releases/releases.ts";
import { openBesideRelease } from "../checkpoints/beside-release.ts";
import { markdownTable, type Report, rounded } from "../report.ts";
import { textOf } from "./pod-processes.ts";

const WARM_UP_SECONDS = 60;
const SECONDS = 120;
const OPEN_FILES = 'for fd in $(seq 10 209); do eval "exec $fd<data/0/0"; done';

const TASKS = {
  few: { title: "10 input files", files: 10, before: "" },
  files: { title: "200,000 input files", files: 200_000, before: "" },
  processes: {
    title: "64 processes with 200 open files each",
    files: 10,
    before: `for _ in $(seq 64); do (${OPEN_FILES}; exec sleep 3600) & done;`,
  },
} as const;
type Task = (typeof TASKS)[keyof typeof TASKS];

/** Measures the processor time of a pod's agents beside a task that saves nothing. */
export async function measureAgent(): Promise<Report> {
  await using market = await openBesideRelease(true, newestRelease);
  await using runs = new AsyncDisposableStack();
  const tasks = Object.entries(TASKS);
  const agents = await Promise.all(
    [market.current, market.released].flatMap((provider) =>
      tasks.map(([name, task]) => startTask(market.network, provider, runs, name, task)),
    ),
  );
  await sleep(WARM_UP_SECONDS * 1000);
  const before = agents.map(cpuSecondsOf);
  await sleep(SECONDS * 1000);
  const shares = agents.map((pids, at) =>
    rounded((100 * (cpuSecondsOf(pids) - (before[at] ?? 0))) / SECONDS, 3),
  );
  const table = markdownTable(
    ["The task has", "% of a core"],
    tasks.map(([, { title }], at) => [title, shares[at] ?? Number.NaN]),
  );
  const method = `Three paid runs, which print and save nothing, run side by side on Kubernetes. The figure is the CPU time of a pod's long-lived agent processes over ${SECONDS} s, beginning ${WARM_UP_SECONDS} s after the last run starts. It includes a snapshot every 20 s, but may miss the rare full scans of the inputs, which are limited to 0.2 % of the time.`;
  const byTask = (first: number): object =>
    Object.fromEntries(tasks.map(([name], at) => [name, shares[first + at]]));
  return {
    figures: { agentPercent: byTask(0), releasedAgentPercent: byTask(tasks.length) },
    section: { title: "The pod agent", table, method },
  };
}

/** Returns the process ids of its agents. */
async function startTask(
  market: TestMarket,
  provider: LocalProvider,
  runs: AsyncDisposableStack,
  name: string,
  task: Task,
): Promise<number[]> {
  const paths = Array.from({ length: task.files }, (_, at) => `data/${Math.floor(at / 1000)}/${at}`);
  const fields = { inputs: ["data"], resources: { memory: "1Gi", storage: "8Gi" } };
  const run = runs.use(
    await FollowedRun.start(market, {
      task: smallTask(name, `${task.before} echo begun; sleep 3600`, fields),
      flags: ["--only", provider.name],
      files: Object.fromEntries(paths.map((path) => [path, ""])),
    }),
  );
  await run.line(/^begun$/, 0);
  const { podUid } = await podOf(provider.kubeconfig, (await run.record()).taskId, 0);
  const pids = await podPids("dekuper-*", podUid);
  const sleepers = pids.length - 3;
  if (task.before !== "" && sleepers < 64) throw new Error(`The task has only ${sleepers} processes.`);
  return pids.filter((pid) => /agent\0(run|serve)\0/.test(textOf(`/proc/${pid}/cmdline`)));
}

/** The scheduler counts nanoseconds. Ticks would be too coarse. */
function cpuSecondsOf(pids: readonly number[]): number {
  const threads = pids.flatMap((pid) => globSync(`/proc/${pid}/task/*/schedstat`));
  if (threads.length === 0) throw new Error("The kernel has no scheduler statistics of the agents.");
  return threads.reduce((sum, path) => sum + Number(textOf(path).split(" ")[0]), 0) / 1e9;
}
