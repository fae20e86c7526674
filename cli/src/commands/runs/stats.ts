import { setTimeout as sleep } from "node:timers/promises";
import { locateWorker } from "@dekuper/client/internal/runs";
import {
  busyCpus,
  describeThrottling,
  isDekuperError,
  type Resources,
  throttlingOf,
  type WorkerStats,
} from "@dekuper/protocol";
import type { CommandResult, Handler } from "../../context/handler.ts";
import type { Session } from "../../context/session.ts";
import { formatBytes } from "../../output/format.ts";
import { type Column, formatTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { displayWidth } from "../../output/width.ts";
import { orGroup } from "../../runs/find-group.ts";
import { findLaunchedRun } from "../../runs/find-run.ts";
import { forEachMember, isRunning, requireMembers } from "./each-member.ts";
import { readRank, waitForWorkersToStart } from "./worker.ts";

interface Options {
  readonly worker?: string;
  /** Prints the table once, even on a terminal. */
  readonly isOnce?: boolean;
}

/** One worker's resource usage, with the average number of busy processors since the last measurement. */
interface WorkerUsage {
  readonly worker: number;
  readonly now: WorkerStats | undefined;
  readonly cpus: number | undefined;
}

const POLL_INTERVAL_MS = 2_000;
/** Sustained number of requests per second that a node accepts from one consumer. */
const MAX_REQUESTS_PER_SECOND = 32;

const runStats: Handler<Options> = async (context, [text = ""], { worker, isOnce }) => {
  const { out, progress, signal } = context;
  const isLive = out.columns !== undefined && !isOnce;
  const { run, session } = await findLaunchedRun(context, text, { waits: true, prefersActive: true });
  progress.step("asking the workers");
  const workers = await session.dekuper.read(run, signal).workerCount();
  const ranks = worker === undefined ? [...Array(workers).keys()] : [readRank(worker, workers)];
  const waitMs = Math.max(POLL_INTERVAL_MS, (ranks.length / MAX_REQUESTS_PER_SECOND) * 1000);
  const resources = run.local?.launched?.spec.resources;
  const places = ranks.map((rank) => ({ ...locateWorker(run, rank, workers), worker: rank }));
  await Promise.all(run.leases.map((lease) => waitForWorkersToStart(context, session, lease)));
  let rows = await sampleUsage(session, places, [], signal);
  await sleep(POLL_INTERVAL_MS / 2, undefined, { signal });
  rows = await sampleUsage(session, places, rows, signal);
  progress.clear();
  let height = 0;
  const table = (): void => {
    if (height > 0) out.streams.stdout.write(`\u001b[${height}A\u001b[J`); // overwrite the previous table
    const lines = formatUsageTable(out, rows, resources);
    for (const line of lines) out.line(line);
    height = lines.reduce(
      (sum, line) => sum + Math.max(1, Math.ceil(displayWidth(line) / (out.columns || Infinity))),
      0,
    );
  };
  if (isLive && !out.json) {
    table();
    for (;;) {
      await sleep(waitMs, undefined, { signal }).catch(() => undefined);
      if (signal.aborted) break;
      const next = await sampleUsage(session, places, rows, signal).catch((error: unknown) => {
        if (signal.aborted || isDekuperError(error, "WRONG_STATE")) return undefined;
        throw error;
      });
      if (next === undefined) break;
      rows = next;
      table();
    }
  }
  return {
    json: {
      taskId: run.taskId,
      name: run.name,
      workers: rows.map(({ worker, now, cpus }) => ({ worker, ...now, cpus })),
    },
    print: () => {
      if (!isLive) table();
    },
  };
};

/** `dekuper stats [RUN]`: shows each worker's resource usage. For one run on a terminal, the table refreshes. */
export const stats = orGroup(runStats, (context, group, _, options) => {
  const runs = requireMembers(group, isRunning, "is running");
  // Each sample takes a second, so all are taken at once.
  const samples = new Map(
    runs.map((run) => [run, runStats(context, [run.id], { ...options, isOnce: true })]),
  );
  return Promise.allSettled(samples.values()).then(() =>
    forEachMember(context, group, runs, (run) => samples.get(run) as Promise<CommandResult>),
  );
});

/** Requests each worker's resource usage. A worker that does not respond, such as during a pod replacement, gets an empty row. */
async function sampleUsage(
  { links }: Session,
  places: readonly (ReturnType<typeof locateWorker> & { readonly worker: number })[],
  before: readonly WorkerUsage[],
  signal: AbortSignal,
): Promise<WorkerUsage[]> {
  return Promise.all(
    places.map(async ({ node, taskId, index, job, rank, worker }, at): Promise<WorkerUsage> => {
      const now = await links
        .ask(node, "stats", { taskId, index, job, rank }, signal)
        .catch((error: unknown) => {
          if (isDekuperError(error) && error.retryable) return undefined;
          throw error;
        });
      const last = before[at]?.now;
      return { worker, now, cpus: now && last && busyCpus(last, now) };
    }),
  );
}

const USAGE_COLUMNS: readonly Column[] = [
  { title: "WORKER" },
  { title: "CPU", right: true },
  { title: "MEMORY", right: true },
  { title: "DISK", right: true, spare: 1 },
  { title: "GPU", right: true },
  { title: "GPU MEMORY", right: true },
];

/**
 * Formats the usage table, with a line for each GPU. On a terminal it is cut to the screen, because lines that have scrolled away
 * cannot be redrawn. `ordered` holds the resources that the run requested, if this machine has the run's record.
 */
export function formatUsageTable(
  out: Terminal,
  rows: readonly WorkerUsage[],
  ordered: Resources | undefined,
): string[] {
  const of = (value: string | undefined, most: string | undefined) =>
    value === undefined ? "-" : most === undefined ? value : `${value}/${most}`;
  const bytes = (value: number | undefined) => (value ? formatBytes(value) : undefined);
  const cells = rows.flatMap(({ worker, now, cpus }) => {
    const [first = ["-", "-"], ...others] =
      now?.gpus?.map((gpu) => [`${gpu.loadPercent}%`, formatBytes(gpu.memoryBytes)]) ?? [];
    const machine = [
      `worker-${worker}`,
      of(cpus?.toFixed(2), ordered && String(ordered.vCpus)),
      of(bytes(now?.memoryBytes), bytes(now?.memoryLimitBytes)),
      of(bytes(now?.diskBytes), ordered && formatBytes(ordered.storageMiB * 2 ** 20)),
    ];
    return [[...machine, ...first], ...others.map((gpu) => [...machine.map(() => ""), ...gpu])];
  });
  const warnings = rows.flatMap(({ worker, now }) =>
    throttlingOf(now?.gpus).map((found) =>
      out.paint("yellow", `warning: ${describeThrottling(found, `worker-${worker}`)}.`),
    ),
  );
  const lines = [...formatTable(out, USAGE_COLUMNS, cells), ...warnings];
  const room = Math.max(3, (out.streams.stdout.rows || Infinity) - 1);
  if (lines.length <= room) return lines;
  return [
    ...lines.slice(0, room - 1),
    out.dim(`and ${lines.length - room + 1} more lines; --worker selects one worker`),
  ];
}
