import { jobRefOf } from "@dekuper/protocol";
import { pause } from "../../base/clock.ts";
import type { NodeLeaseRef } from "../../model/run.ts";
import type { PeerConnections } from "../../transport/connections.ts";

/** Logs are followed for only this many workers, starting at rank 0. */
export const MAX_FOLLOWED_LOGS = 16;
const RETRY_MS = 1_000;

export type LogEvent =
  /** Bytes of a worker's log, starting at `offset`. */
  | { readonly kind: "log"; readonly rank: number; readonly offset: number; readonly bytes: Uint8Array }
  /** Number of bytes missing from the middle of a very long log. */
  | { readonly kind: "gap"; readonly rank: number; readonly bytes: number };

interface LogFollowerOptions {
  readonly links: Pick<PeerConnections, "logs">;
  readonly lease: NodeLeaseRef;
  readonly site: number;
  readonly signal: AbortSignal;
  readonly onEvent: (event: LogEvent) => Promise<void>;
}

/** Follows the logs of one site's workers. Events carry each worker's global rank in the run. */
export class SiteLogFollower {
  private readonly options: LogFollowerOptions;
  /** Called when the last open log has ended. */
  onEnded: () => void = () => undefined;
  private readonly followed = new Set<number>();
  private open = 0;
  private isOver = false;

  constructor(options: LogFollowerOptions) {
    this.options = options;
  }

  /** Starts following the workers whose rank is below `MAX_FOLLOWED_LOGS`. `workers` is the site's worker count. Idempotent. */
  follow(workers: number): void {
    const first = this.options.site * workers;
    for (let rank = first; rank < Math.min(first + workers, MAX_FOLLOWED_LOGS); rank++)
      if (!this.followed.has(rank)) {
        this.followed.add(rank);
        this.open++;
        void this.read(rank, rank - first).then(() => --this.open === 0 && this.onEnded());
      }
  }

  /** Call it when the lease is over. The next request for each log is the last one. */
  end(): void {
    this.isOver = true;
  }

  get isOpen(): boolean {
    return this.open > 0;
  }

  /** False before `follow`, and at a site whose workers all come after the first `MAX_FOLLOWED_LOGS`. */
  get hasEnded(): boolean {
    return this.followed.size > 0 && this.open === 0;
  }

  /** Reads one worker's log. `place` is the worker's rank within its site. */
  private async read(rank: number, place: number): Promise<void> {
    const { links, lease, signal, onEvent } = this.options;
    const { node } = lease;
    for (let at = 0; ;) {
      const isLast = this.isOver;
      try {
        const request = { ...jobRefOf(lease), rank: place, offset: at, follow: true };
        for await (const { offset, bytes } of links.logs(node, request, signal)) {
          if (offset > at) await onEvent({ kind: "gap", rank, bytes: offset - at });
          await onEvent({ kind: "log", rank, offset, bytes });
          at = offset + bytes.length;
        }
        return;
      } catch {
        // There is no log before the command starts, and the node may be unreachable.
        if (signal.aborted || isLast) return;
        await pause(RETRY_MS, signal).catch(() => undefined); // an abort ends the next try
      }
    }
  }
}
