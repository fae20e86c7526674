import { readFile } from "node:fs/promises";
import { type LeaseAt, type LogPiece, poll } from "@dekuper/client/internal";
import { earlierLogs } from "@dekuper/client/node/internal";
import { ranksOfSite } from "@dekuper/protocol";
import { formatBytes } from "../output/format.ts";
import { logEvents } from "../output/log-events.ts";
import { logFilter } from "../output/log-filter.ts";
import { printMerged } from "../output/merged-log.ts";
import type { Handler } from "../run.ts";
import { nameOf, openRun } from "../running/find-run.ts";
import { readLogs } from "./read-logs.ts";
import { countWorkers, readRank } from "./worker.ts";

interface Options {
  readonly follow?: boolean;
  readonly worker?: string;
}

/** `dekuper logs [RUN]` */
export const logs: Handler<Options> = async (context, [text = ""], { follow = false, worker }) => {
  const { out, progress, signal } = context;
  const { run, session } = await openRun(context, text, { waits: follow });
  const { account, folder } = session.dekuper;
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
  const own = run.record?.run;
  const earlier = own
    ? await earlierLogs({ ...session, folder }, own, signal, (words) => out.warn(words))
    : [];
  for (const { rank, path } of earlier)
    if (ranks.includes(rank)) await onPiece(rank, { offset: 0, bytes: await readFile(path) });
  ends.clear();
  /** Waits while the run's supervisor may still give a site another lease. A log that `isCut` is read again meanwhile. */
  const successorOf = async (old: LeaseAt, site: number, isCut: boolean): Promise<LeaseAt | undefined> => {
    const look = async (): Promise<{ readonly next?: LeaseAt } | undefined> => {
      const record = own && run.record && (await account.current(run.record.id));
      const next = record?.pending ? old : record?.run?.leases[site];
      if (record === undefined || next === undefined) return {};
      if (next.taskId !== old.taskId) {
        for (const rank of ranksOfSite({ workers, providers: run.leases.length }, site)) ends.delete(rank);
        return { next };
      }
      if (record.end !== undefined || !(record.pending || (await account.host.locks.supervisorOf(record))))
        return {};
      return isCut ? { next: old } : undefined;
    };
    return (await poll(look, { everyMs: LOOK_MS, signal }))?.next;
  };
  await readLogs(session.links, run, { ranks, workers, follow, signal, onPiece }, successorOf);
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

const LOOK_MS = 250;

const gapWords = (rank: number, bytes: number) =>
  `The log of worker-${rank} is very long: ${formatBytes(bytes)} from its middle are missing.`;
