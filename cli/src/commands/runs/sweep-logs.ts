import { poll } from "@dekuper/client/internal/time";
import { isDekuperError } from "@dekuper/protocol";
import { createLogSanitizer } from "../../output/log-filter.ts";
import { gapMarkerOf, MergedLog } from "../../output/merged-log.ts";
import { type GroupHandler, groupName } from "../../runs/find-group.ts";
import { readLogTail } from "../../runs/log-tail.ts";
import { rememberOutputFiles } from "../../task/own-files.ts";
import { forEachMember, requireMembers } from "./each-member.ts";
import { supervisorLog } from "./supervisor-log.ts";
import { readRank } from "./worker.ts";

const POLL_INTERVAL_MS = 2_000;

export interface LogsOptions {
  readonly follow?: boolean;
  readonly worker?: string;
  readonly tail?: string;
  readonly supervisor?: boolean;
}

/** `dekuper logs SWEEP`: prints the logs of all trials, each line after its trial's name. Only `--follow` interleaves them. */
export const groupLogs: GroupHandler<LogsOptions> = async (context, group, _, options) => {
  const { follow = false, worker, tail = "all", supervisor } = options;
  const { out, progress, signal } = context;
  const { dekuper } = await context.session();
  await rememberOutputFiles(context, group.name, true);
  const lines = tail === "all" ? Number.POSITIVE_INFINITY : Number(tail);
  if (supervisor) {
    const all = group.members.map(({ run }) => run);
    return forEachMember(context, group, all, ({ id }) => supervisorLog(context, id, lines));
  }
  const runs = requireMembers(
    group,
    (run) => run.leases.length > 0 || (follow && run.isActive),
    "has a log yet",
  );
  const width = Math.max(...runs.map(({ name }) => name.length));
  const { stdout } = out.streams;
  const readOne = async (listed: (typeof runs)[number]) => {
    let run = listed;
    const isOrdered = async (): Promise<boolean> => {
      if (run.leases.length === 0 && run.local) run = await dekuper.handle(run.local.id).overview();
      return run.leases.length > 0 || !run.isActive;
    };
    await poll(isOrdered, { everyMs: POLL_INTERVAL_MS, signal });
    const { name, taskId } = run;
    if (run.leases.length === 0) return { name, taskId, logs: [] };
    const reader = dekuper.read(run, signal);
    const workers = await reader.workerCount();
    const ranks = worker === undefined ? [...Array(workers).keys()] : [readRank(worker, workers)];
    const merged = new MergedLog(ranks.length, (line) => out.logLine(`${name.padEnd(width)} | ${line}`));
    const shown = createLogSanitizer(out);
    const texts = ranks.map((rank) => ({ worker: rank, log: "", decoder: new TextDecoder() }));
    const readAll = reader.logs.bind(reader);
    const read: typeof readAll = tail === "all" ? readAll : (...args) => readLogTail(readAll, lines, ...args);
    await read({ ranks, follow, onWarning: (message) => out.warn(`${name}: ${message}`) }, async (event) => {
      progress.clear();
      const bytes = event.kind === "gap" ? gapMarkerOf(event.bytes) : event.bytes;
      const own = texts[ranks.indexOf(event.rank)] as (typeof texts)[number];
      const decode = (): string => own.decoder.decode(bytes, { stream: true });
      if (out.hasEvents) out.event("log", { name, worker: event.rank, text: decode() });
      else if (out.json) own.log += decode();
      else merged.write(event.rank, shown(event.rank, bytes));
      if (stdout.writableNeedDrain) await new Promise((resolve) => stdout.once("drain", resolve));
    });
    merged.end();
    return {
      name,
      taskId,
      ...(!out.hasEvents && { logs: texts.map(({ worker, log }) => ({ worker, log })) }),
    };
  };
  const readOrWarn = (run: (typeof runs)[number]): Promise<object> =>
    readOne(run).catch((error: unknown) => {
      if (signal.aborted || !isDekuperError(error) || error.code === "USAGE") throw error;
      out.warn(`${run.name}: ${error.message}`);
      return { name: run.name, taskId: run.taskId, problem: error.toJSON() };
    });
  const trials = follow ? await Promise.all(runs.map(readOrWarn)) : [];
  if (!follow) for (const run of runs) trials.push(await readOrWarn(run));
  return {
    json: { name: group.name, trials },
    exitCode: trials.some((trial) => "problem" in trial) ? 1 : 0,
    print: () => {
      if (out.columns !== undefined) out.next(`dekuper show ${groupName(group)}`);
    },
  };
};
