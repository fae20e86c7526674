import { isAbsent, isDekuperError, type JobRef, jobRefOf } from "@dekuper/protocol";
import { leaseName } from "../base/lease-name.ts";
import type { ClusterDriver, WorkerObservation } from "../cluster/driver.ts";
import type { LogId, LogStore } from "../storage/logs/log-store.ts";
import { StallTimeout } from "./progress/silence.ts";

/** How long to wait for more data while fetching the rest of a finished command's log. */
const LOG_STALL_TIMEOUT_MS = 30_000;

export interface LogCaptureDeps {
  readonly driver: Pick<ClusterDriver, "readLog">;
  readonly logs: Pick<LogStore, "append" | "end" | "remove" | "setSource" | "size" | "sourceOf" | "whole">;
  /** Called when streaming or storing a log fails. Other logs are not affected. */
  readonly onFailure?: (log: LogId, error: unknown) => void;
  readonly onBytes?: (log: LogId, bytes: Uint8Array) => void;
  /** How long to wait for more data while fetching the rest of a finished command's log. Defaults to 30 seconds. */
  readonly silentMs?: number;
}

type Worker = Pick<WorkerObservation, "rank" | "podUid">;

/** Copies the logs of running commands to the node's disk, so that clients can follow them and they survive the pods. */
export class LogCapture {
  private readonly deps: LogCaptureDeps;
  private readonly following = new Map<string, { stop: AbortController; done: Promise<void> }>();
  /** The logs whose streams from the pod agents are open. */
  private readonly open = new Set<string>();
  /** When any worker of each lease last wrote to its log, in Unix seconds. */
  private readonly writtenAt = new Map<string, number>();

  constructor(deps: LogCaptureDeps) {
    this.deps = deps;
  }

  /** Starts following the logs of present workers. After a broken stream, the next call resumes it. */
  follow(
    lease: JobRef,
    workers: readonly Pick<WorkerObservation, "rank" | "podUid" | "state">[],
    signal: AbortSignal,
  ): void {
    for (const worker of workers) if (!isAbsent(worker)) this.followOne(lease, worker, signal);
  }

  /** Tells whether the logs of all running commands are arriving. */
  isFollowing(lease: JobRef, workers: readonly Pick<WorkerObservation, "rank" | "state">[]): boolean {
    return workers.every(
      (worker) => worker.state !== "running" || this.open.has(logKeyOf(logIdOf(lease, worker))),
    );
  }

  /** Returns the complete log of a worker whose command has ended. Fetches the missing rest from the cluster if possible. */
  async finish(lease: JobRef, worker: Worker, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
    const { logs, silentMs = LOG_STALL_TIMEOUT_MS } = this.deps;
    const log = logIdOf(lease, worker);
    const current = this.following.get(logKeyOf(log));
    current?.stop.abort();
    await current?.done;
    const limit = new StallTimeout(signal, silentMs);
    try {
      await this.copy(lease, worker, false, limit);
    } catch (error) {
      signal.throwIfAborted();
      if (!limit.signal.aborted && !isDekuperError(error)) throw error; // otherwise make do with the log captured so far
    } finally {
      limit.end();
    }
    await logs.end(log);
    return logs.whole(log);
  }

  /** When any of a lease's workers last wrote to its log, Unix seconds. */
  async lastWrite(lease: JobRef, workers: number): Promise<number | undefined> {
    const known = this.writtenAt.get(leaseName(lease));
    if (known !== undefined) return known;
    let newest = 0; // not cached, as after a daemon restart, so check the disk
    for (let rank = 0; rank < workers; rank++)
      newest = Math.max(newest, (await this.deps.logs.size({ ...lease, rank }))?.writtenAt ?? 0);
    if (newest === 0) return undefined;
    this.noteWrite(lease, newest);
    return newest;
  }

  /** Like `lastWrite`, but reads only the in-memory cache. After a daemon restart, call `lastWrite` first. */
  knownWrite(lease: JobRef): number | undefined {
    return this.writtenAt.get(leaseName(lease));
  }

  /** Deletes the logs of commands that have ended. */
  clear(lease: JobRef, workers: number): void {
    for (let rank = 0; rank < workers; rank++) this.deps.logs.remove(logIdOf(lease, { rank }));
    this.forget(lease);
  }

  forget(lease: JobRef): void {
    this.writtenAt.delete(leaseName(lease));
  }

  async stop(): Promise<void> {
    const all = [...this.following.values()];
    for (const { stop } of all) stop.abort();
    await Promise.all(all.map(({ done }) => done));
  }

  private followOne(lease: JobRef, worker: Worker, signal: AbortSignal): void {
    const log = logIdOf(lease, worker);
    const name = logKeyOf(log);
    if (worker.podUid === undefined || this.following.has(name)) return;
    const stop = new AbortController();
    const either = AbortSignal.any([signal, stop.signal]);
    const done = this.copy(lease, worker, true, { signal: either })
      .catch((error: unknown) => {
        if (!either.aborted) this.deps.onFailure?.(log, error); // the next call of `follow` resumes the stream
      })
      .finally(() => {
        this.following.delete(name);
        this.open.delete(name);
      });
    this.following.set(name, { stop, done });
  }

  /** Copies the missing part of a log. Each read ends at a gap in the pod's log, so it repeats until a read is empty. */
  private async copy(
    lease: JobRef,
    worker: Worker,
    follow: boolean,
    limit: { readonly signal: AbortSignal; touch?(): void },
  ): Promise<void> {
    const { driver, logs } = this.deps;
    const { rank, podUid: pod } = worker;
    if (pod === undefined) return;
    const log = logIdOf(lease, worker);
    for (let before = -1; ;) {
      const size = (await logs.size(log))?.bytes ?? 0;
      if (size === before) return;
      before = size;
      const source = logs.sourceOf(log);
      const base = source?.pod === pod ? source.base : size; // a replacement pod's log is appended to the existing log
      const { offset, bytes } = await driver.readLog(
        lease,
        { rank, offset: size - base, follow },
        limit.signal,
      );
      if (source?.pod !== pod) logs.setSource(log, { pod, base });
      if (follow) this.open.add(logKeyOf(log));
      let at = base + offset;
      for await (const part of bytes) {
        if (part.length === 0) continue;
        await logs.append(log, part, at);
        this.deps.onBytes?.(log, part);
        at += part.length;
        limit.touch?.();
        this.noteWrite(lease, Math.floor(Date.now() / 1000));
      }
    }
  }

  private noteWrite(lease: JobRef, at: number): void {
    this.writtenAt.set(leaseName(lease), at);
  }
}

const logIdOf = (job: JobRef, { rank }: Worker): LogId => ({ ...jobRefOf(job), rank });
const logKeyOf = (log: LogId) => `${leaseName(log)}:${log.job}:${log.rank}`;
