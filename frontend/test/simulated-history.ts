import {
  type Digest,
  KEPT_FETCHED_SECONDS,
  KEPT_SECONDS,
  type LeaseRef,
  type RunStatus,
  type Usage,
  type WorkerStats,
  withStats,
} from "@dekuper/protocol";
import type { Caller, RequestHandlers } from "../../oracle/src/peers/peer.ts";

/** What a simulated node remembers of a lease besides its status. */
export interface Remembered {
  status: RunStatus;
  readonly gpus: number;
  /** How often its figures were asked for. */
  looks: number;
  spec?: Digest;
  note?: string | undefined;
  usage?: Usage;
  /** When its consumer confirmed the download of the result, Unix time. */
  fetchedAt?: number;
}

const now = (): number => Math.floor(Date.now() / 1000);

/** Figures of a worker that keeps one and a half processors busy, and its GPUs too. */
function statsOf(lease: Remembered): WorkerStats {
  const at = lease.looks++ * 1_000 + 1_000;
  const gpu = {
    name: "NVIDIA A40",
    loadPercent: 93,
    memoryBytes: 30 * 2 ** 30,
    memoryLimitBytes: 48 * 2 ** 30,
  };
  return {
    at,
    cpuMs: at * 1.5,
    memoryBytes: 2 ** 20,
    ...(lease.gpus > 0 && { gpus: Array(lease.gpus).fill(gpu) }),
  };
}

export function sample(lease: Remembered): void {
  lease.usage = withStats(lease.usage, statsOf({ ...lease }), now());
}

export function deletionOf({
  status: { result },
  fetchedAt = Number.POSITIVE_INFINITY,
}: Remembered): Partial<RunStatus> {
  return result
    ? {
        deletesAt: Math.min(result.statement.endedAt + KEPT_SECONDS, fetchedAt + KEPT_FETCHED_SECONDS),
        ...(Number.isFinite(fetchedAt) && { isFetched: true }),
      }
    : {};
}

/** `asked` counts the questions for notes. */
export function historyAnswers(
  find: (lease: LeaseRef, caller: Caller) => Remembered,
  asked: { notes: number },
): Pick<RequestHandlers, "spec" | "note" | "jobs" | "usage" | "stats" | "kept"> {
  return {
    spec: async (lease, caller) => ({ digests: [find(lease, caller).spec ?? []].flat() }),
    note: async (lease, caller) => {
      asked.notes++;
      const { note } = find(lease, caller);
      return note === undefined ? {} : { note };
    },
    jobs: async () => ({ handOvers: [], deleted: [] }),
    usage: async (lease, caller) => find(lease, caller).usage ?? { samples: [] },
    stats: async (lease, caller) => statsOf(find(lease, caller)),
    kept: async ({ checkpoint, ...ref }, caller) => {
      const lease = find(ref, caller);
      if (checkpoint === lease.status.result?.statement.delivery) lease.fetchedAt ??= now();
      return {};
    },
  };
}
