/**
 * Ties the ordered leases on a shared GPU together. A host pays until its guests' pods are gone, and guests end once their host
 * has to. See docs/internals/jobs.md.
 */

import { endedBecause, GPU_MEMORY_ERROR, type LeaseRef } from "@dekuper/protocol";
import type { Clock } from "../base/clock.ts";
import { leaseName } from "../base/lease-name.ts";
import type { ChainReader } from "../chain/reader.ts";
import type { LeaseObservation } from "../cluster/driver.ts";
import type { GpuHosts } from "../offers/gpu-hosts.ts";
import { isOutOfJobs, isReserved } from "../offers/plan/guests.ts";
import type { LeaseJournal, LeaseRecord, StopCause } from "../storage/journal/leases.ts";
import type { ChainView } from "./chain-view.ts";
import type { ClusterView } from "./cluster-view.ts";
import type { LogCapture } from "./log-capture.ts";
import type { NodeFacts } from "./plan/facts.ts";
import { billingStopCause } from "./plan/run.ts";

export interface GpuGuestsDeps {
  readonly journal: Pick<LeaseJournal, "live" | "find" | "recordStop" | "recordRelease">;
  readonly hosts: Pick<GpuHosts, "guestsOf" | "mayStart" | "noteFailure">;
  readonly cluster: Pick<ClusterView, "leases" | "find">;
  readonly chain: Pick<ChainView, "of" | "termsOf">;
  readonly logs: Pick<LogCapture, "finish">;
  readonly reader: Pick<ChainReader, "now">;
  readonly clock: Pick<Clock, "now">;
}

/** These end only the host's own job. After any other stop, somebody waits for the billing to end or for the GPU. */
const STOPS_OF_ONE_JOB: readonly StopCause[] = ["idle", "waste", "disk-full", "displaced", "crowded"];
/** How much of a log's end is searched for the error. A launcher's own traceback may follow it. */
const LOG_TAIL_BYTES = 16 * 1024;

export class GpuGuests {
  private readonly deps: GpuGuestsDeps;
  /** When each host was last seen with a guest, and since when this daemon would have seen that, in Unix seconds. */
  private readonly sharedAt = new Map<string, number>();
  private readonly watchedSince: number;

  constructor(deps: GpuGuestsDeps) {
    this.deps = deps;
    this.watchedSince = deps.clock.now() / 1000;
  }

  /** Returns the guests for which a host pays: those that have been ordered, and those whose orders can still arrive. */
  of(host: LeaseRecord): LeaseRef[] {
    if (host.envelope.perGpu === undefined) return [];
    const now = this.deps.reader.now();
    return this.deps.hosts
      .guestsOf(host)
      .filter(({ steps, quote }) => steps.has("hired") || (quote?.expiry ?? 0) >= now)
      .map(({ taskId, index }) => ({ taskId, index }));
  }

  /** Tells whether a lease may take another job. Only a guest depends on another lease for that. */
  mayStart(lease: Pick<LeaseRecord, "sharedGpu" | "envelope">): boolean {
    return this.deps.hosts.mayStart(lease) && !this.hasLostGpu(lease);
  }

  factsOf(record: LeaseRecord): Pick<NodeFacts, "hasGuests" | "isGpuContested"> {
    return {
      hasGuests: this.of(record).length > 0,
      isGpuContested: !record.steps.has("started") && this.isContested(record),
    };
  }

  /** Stops an ordered guest that has lost its GPU, and returns its updated record. */
  review(record: LeaseRecord): LeaseRecord {
    const { journal, hosts, cluster, clock } = this.deps;
    const { sharedGpu, keepsUntil, left } = record;
    if (sharedGpu === undefined) return record;
    if (left?.reason === "pod-refused") hosts.noteFailure(record);
    if (isOutOfJobs(record)) return record;
    const seen = cluster.find(record);
    if (seen?.stage === "running") this.sharedAt.set(leaseName(sharedGpu.host), clock.now() / 1000);
    if (!this.hasLostGpu(record)) return record;
    const hasFinished = record.steps.has("started") && seen?.stage === "ended" && seen.end?.exitCode === 0;
    if (keepsUntil !== undefined) journal.recordRelease(record);
    else if (!hasFinished && record.run === undefined) this.stop(record, "displaced");
    return journal.find(record) ?? record;
  }

  /**
   * Ends a host's job that needs a new pod, because the guests' GPU would go with the old one. Returns false if there are no
   * guests.
   */
  displaceHost(host: LeaseRecord): boolean {
    const hasGuests = this.of(host).length > 0;
    if (hasGuests) this.stop(host, "displaced");
    return hasGuests;
  }

  /** Marks a job that has failed for lack of GPU memory beside others, so that it is repeated alone. Returns its updated record. */
  async judgeEnd(record: LeaseRecord, seen: LeaseObservation, signal: AbortSignal): Promise<LeaseRecord> {
    const {
      end,
      workers: [worker],
    } = seen;
    const hasFailed = end !== undefined && end.exitCode !== 0 && !end.timeLimit && !end.outOfMemory;
    if (!hasFailed || worker === undefined || record.stopCause !== undefined || !this.hasShared(record))
      return record;
    let tail = Buffer.alloc(0);
    for await (const part of await this.deps.logs.finish(record, worker, signal))
      tail = Buffer.concat([tail, part]).subarray(-LOG_TAIL_BYTES);
    if (GPU_MEMORY_ERROR.test(tail.toString())) this.stop(record, "crowded");
    return this.deps.journal.find(record) ?? record;
  }

  forget(lease: LeaseRef): void {
    this.sharedAt.delete(leaseName(lease));
  }

  private stop(record: LeaseRecord, cause: "displaced" | "crowded"): void {
    this.deps.journal.recordStop(record, cause, endedBecause(cause, "node"));
  }

  private hasShared(record: LeaseRecord): boolean {
    const { envelope, sharedGpu, startedAt = 0 } = record;
    if (envelope.perGpu === undefined) return false;
    return (
      sharedGpu !== undefined || startedAt <= (this.sharedAt.get(leaseName(record)) ?? this.watchedSince)
    );
  }

  /** Tells whether a guest's GPU is no longer paid for or reserved, or soon will not be. */
  private hasLostGpu({ sharedGpu }: Pick<LeaseRecord, "sharedGpu">): boolean {
    const { journal, cluster, chain, reader } = this.deps;
    if (sharedGpu === undefined) return false;
    const host = journal.find(sharedGpu.host);
    if (host === undefined || host.isClosed || host.steps.has("completed") || chain.of(host).kind === "over")
      return true;
    if (host.left?.reason === "order-vanished") return true;
    const terms = chain.termsOf(host);
    if (host.dismissesGuests || (host.stopCause && !STOPS_OF_ONE_JOB.includes(host.stopCause))) return true;
    if (terms !== undefined && billingStopCause(terms, host, reader.now()) !== undefined) return true;
    return cluster.leases !== undefined && !isReserved(sharedGpu, cluster.find(host));
  }

  /**
   * Tells whether a command must not start yet. If a host's pod vanishes, Kubernetes may give its GPU to another account before
   * the guests have ended. And a pod may have been created for an earlier place of the same lease.
   */
  private isContested(record: LeaseRecord): boolean {
    const { journal, cluster } = this.deps;
    const { workers = [] } = cluster.find(record) ?? {};
    if (workers.some(({ podUid, sharedGpuId }) => podUid && sharedGpuId !== record.sharedGpu?.id))
      return true;
    if (record.envelope.resources.gpus === 0) return false;
    return journal
      .live()
      .some(
        ({ sharedGpu, steps }) =>
          sharedGpu !== undefined &&
          steps.has("hired") &&
          !steps.has("torn_down") &&
          workers.some(({ machine }) => machine === sharedGpu.machine) &&
          !isReserved(sharedGpu, cluster.find(sharedGpu.host)),
      );
  }
}
