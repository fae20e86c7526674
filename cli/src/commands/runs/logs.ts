import type { RunReader } from "@dekuper/client/internal/progress";
import { DekuperError } from "@dekuper/protocol";
import type { Handler } from "../../context/handler.ts";
import { createLogEventPrinter } from "../../output/log-events.ts";
import { createLogSanitizer } from "../../output/log-filter.ts";
import { createMergedLog, gapMarkerOf } from "../../output/merged-log.ts";
import { orGroup } from "../../runs/find-group.ts";
import { findLaunchedRun, runNameOrId } from "../../runs/find-run.ts";
import { readLogTail } from "../../runs/log-tail.ts";
import { supervisorLog } from "./supervisor-log.ts";
import { groupLogs, type LogsOptions } from "./sweep-logs.ts";
import { readRank } from "./worker.ts";

const runLogs: Handler<LogsOptions> = async (
  context,
  [text = ""],
  { follow = false, worker, tail = "all", supervisor = false },
) => {
  if (!/^(\d+|all)$/.test(tail))
    throw new DekuperError("USAGE", `--tail: got ${tail}, expected a number of lines, such as 100.`);
  if (supervisor && (follow || worker !== undefined))
    throw new DekuperError(
      "USAGE",
      `--supervisor cannot be combined with ${follow ? "--follow" : "--worker"}.`,
    );
  if (supervisor)
    return supervisorLog(context, text, tail === "all" ? Number.POSITIVE_INFINITY : Number(tail));
  const { out, progress, signal } = context;
  const { run, session } = await findLaunchedRun(context, text, { waits: follow });
  const reader = session.dekuper.read(run, signal);
  progress.step("reading the log");
  const { taskId, name } = run;
  const workers = await reader.workerCount();
  const ranks = worker === undefined ? [...Array(workers).keys()] : [readRank(worker, workers)];
  const merged = createMergedLog(out, workers);
  const shown = createLogSanitizer(out);
  const asEvent = createLogEventPrinter(out);
  const { stdout } = out.streams;
  const collected = ranks.map((): Uint8Array[] => []);
  const readAll = reader.logs.bind(reader);
  const read: RunReader["logs"] =
    tail === "all" ? readAll : (...args) => readLogTail(readAll, Number(tail), ...args);
  await read({ ranks, follow, onWarning: (message) => out.warn(message) }, async (event) => {
    progress.clear(); // From here on, only the log writes to the terminal.
    const { rank } = event;
    const bytes = event.kind === "gap" ? gapMarkerOf(event.bytes) : event.bytes;
    if (out.hasEvents) asEvent(rank, bytes);
    else if (out.json) collected[ranks.indexOf(rank)]?.push(bytes);
    else if (ranks.length === 1) stdout.write(shown(rank, bytes));
    else merged.write(rank, shown(rank, bytes));
    if (stdout.writableNeedDrain) await new Promise((resolve) => stdout.once("drain", resolve));
  });
  const texts = collected.map((pieces) => Buffer.concat(pieces).toString("utf8"));
  return {
    json: {
      taskId,
      name,
      ...(!out.hasEvents && { logs: ranks.map((rank, at) => ({ worker: rank, log: texts[at] })) }),
    },
    print: () => {
      merged.end();
      if (out.columns !== undefined) out.next(`dekuper show ${runNameOrId(run)}`);
    },
  };
};

/** Handles `dekuper logs [RUN]`: prints or follows the logs of a run's workers, or of a sweep's trials. */
export const logs = orGroup(runLogs, groupLogs);
