import { readFile } from "node:fs/promises";
import type { LogPiece } from "@dekuper/client";
import { ranksOfSite } from "@dekuper/protocol";
import { formatBytes } from "../output/format.ts";
import { logEvents } from "../output/log-events.ts";
import { logFilter } from "../output/log-filter.ts";
import { printMerged } from "../output/merged-log.ts";
import type { Handler } from "../run.ts";
import { earlierLogs } from "../running/earlier-logs.ts";
import { findRun, nameOf } from "../running/find-run.ts";
import { readLogs } from "./read-logs.ts";
import { countWorkers, readRank } from "./worker.ts";

interface Options {
  readonly follow?: boolean;
  readonly worker?: string;
}

/** `dekuper logs [RUN]` */
export const logs: Handler<Options> = async (context, [text = ""], { follow = false, worker }) => {
  const session = await context.session();
  const { out, progress, signal } = context;
  const run = await findRun(session, text);
  progress.step("reading the log");
  const { taskId, name } = run;
  const workers = await countWorkers(session, run, signal);
  const ranks = worker === undefined ? [...Array(workers).keys()] : [readRank(worker, workers)];
  const merged = printMerged(out, workers);
  const shown = logFilter(out);
  const asEvent = logEvents(out);
  const { stdout } = out.streams;
  const collected = ranks.map((): Uint8Array[] => []);
  const ends = new Map<number, number>();
  const onPiece = async (rank: number, { offset, bytes }: LogPiece) => {
    progress.clear(); // from here on, only the log writes to the terminal
    const missing = offset - (ends.get(rank) ?? 0);
    if (missing > 0) {
      merged.clear();
      out.note(out.paintNote("yellow", gapWords(rank, missing)));
    }
    ends.set(rank, offset + bytes.length);
    if (out.hasEvents) asEvent(rank, bytes);
    else if (out.json) collected[ranks.indexOf(rank)]?.push(bytes);
    else if (ranks.length === 1) stdout.write(shown(rank, bytes));
    else merged.write(rank, shown(rank, bytes));
    if (stdout.writableNeedDrain) await new Promise((resolve) => stdout.once("drain", resolve));
  };
  const record = await session.runs.load(taskId).catch(() => undefined);
  const earlier = record ? await earlierLogs(session, record, signal, (words) => out.warn(words)) : [];
  for (const { rank, path } of earlier)
    if (ranks.includes(rank)) await onPiece(rank, { offset: 0, bytes: await readFile(path) });
  ends.clear();
  await readLogs(session.links, run, { ranks, workers, follow, signal, onPiece }, async (old, site) => {
    const next = (await session.runs.load(taskId).catch(() => undefined))?.leases[site];
    if (next === undefined || next.taskId === old.taskId) return undefined;
    for (const rank of ranksOfSite({ workers, providers: run.leases.length }, site)) ends.delete(rank);
    return next;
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
      if (out.columns !== undefined) out.next(`dekuper show ${nameOf(run)}`);
    },
  };
};

const gapWords = (rank: number, bytes: number) =>
  `The log of worker-${rank} is very long: ${formatBytes(bytes)} from its middle are missing.`;
