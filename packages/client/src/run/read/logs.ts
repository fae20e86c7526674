import { inParallel, jobRefOf, ranksOfSite } from "@dekuper/protocol";
import { pause } from "../../base/clock.ts";
import type { NodeLeaseRef, RunRef } from "../../model/run.ts";
import type { LogPiece, PeerConnections } from "../../transport/connections.ts";

/** Maximum number of logs to follow at the same time, slightly fewer than a node's limit for one consumer. */
const MAX_LOG_STREAMS = 32;
const POLL_INTERVAL_MS = 1_000;

/**
 * Reads the workers' logs one after another. With `follow`, it streams them all until the run ends, or polls them in turn
 * if a node does not allow that many streams.
 *
 * When a lease's logs end or are interrupted, `successorOf` returns the lease that replaced it, or the same lease to
 * retry.
 */
export async function readLogs(
  links: Pick<PeerConnections, "logs" | "ask">,
  run: RunRef,
  options: {
    readonly ranks: readonly number[];
    /** The total number of workers in the run. */
    readonly workers: number;
    readonly follow: boolean;
    readonly signal: AbortSignal;
    readonly onPiece: (rank: number, piece: LogPiece, skippedBytes: number) => Promise<void>;
  },
  successorOf?: (lease: NodeLeaseRef, site: number, isCut: boolean) => Promise<NodeLeaseRef | undefined>,
): Promise<void> {
  const { ranks, workers, follow, signal, onPiece } = options;
  const readLease = async (lease: NodeLeaseRef, site: number, ends: Map<number, number>): Promise<void> => {
    const [{ node }, job] = [lease, jobRefOf(lease)];
    const all = ranksOfSite({ workers, providers: run.leases.length }, site);
    const own = ranks.filter((rank) => all.includes(rank));
    const read = async (rank: number, follow: boolean) => {
      const request = { ...job, rank: all.indexOf(rank), offset: ends.get(rank) ?? 0, follow };
      for await (const piece of links.logs(node, request, signal)) {
        await onPiece(rank, piece, piece.offset - (ends.get(rank) ?? 0));
        ends.set(rank, piece.offset + piece.bytes.length);
      }
    };
    if (!follow) {
      for (const rank of own) await read(rank, false);
    } else if (own.length <= MAX_LOG_STREAMS) {
      await Promise.all(own.map((rank) => read(rank, true)));
    } else {
      for (let isOver = false; !isOver; await pause(isOver ? 0 : POLL_INTERVAL_MS, signal)) {
        isOver = (await links.ask(node, "status", job, signal)).phase === "over";
        await inParallel(own, MAX_LOG_STREAMS, (rank) => read(rank, false));
      }
    }
  };
  const readSite = async (first: NodeLeaseRef, site: number): Promise<void> => {
    for (let [lease, ends] = [first, new Map<number, number>()]; ;) {
      const failure = await readLease(lease, site, ends).then(
        () => undefined,
        (error: unknown) => ({ error }),
      );
      const next =
        follow && !signal.aborted ? await successorOf?.(lease, site, failure !== undefined) : undefined;
      if (next === undefined && failure !== undefined) throw failure.error;
      if (next === undefined) return;
      if (next === lease) await pause(POLL_INTERVAL_MS, signal);
      else [lease, ends] = [next, new Map()];
    }
  };
  if (follow) await Promise.all(run.leases.map(readSite));
  else for (const [site, lease] of run.leases.entries()) await readSite(lease, site);
}
