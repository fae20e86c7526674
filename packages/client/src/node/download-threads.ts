import { availableParallelism } from "node:os";
import { extname } from "node:path";
import { Worker } from "node:worker_threads";
import type { PartServerWay } from "@dekuper/protocol";
import type { ChunkDownloadReply, ChunkDownloadResult, DownloadThreadMessage } from "./get-thread.ts";

const MAX_THREADS = 4;
/** An idle thread is terminated after this long. */
const IDLE_TIMEOUT_MS = 10_000;
/** A small heap triggers garbage collection sooner. */
const HEAP_LIMITS = { maxYoungGenerationSizeMb: 4, maxOldGenerationSizeMb: 64 };

interface Thread {
  readonly worker: Worker;
  readonly pending: Map<number, PromiseWithResolvers<ChunkDownloadResult>>;
  idleTimer?: NodeJS.Timeout;
}

/** Spreads any number of downloads from one chunk server over a few threads. Idle ones do not keep the process alive. */
export class DownloadThreads {
  readonly #route: PartServerWay;
  readonly #threads = new Set<Thread>();
  #nextId = 0;
  #isClosed = false;

  constructor(route: PartServerWay) {
    this.#route = route;
  }

  /** Downloads into `memory`. After an abort it throws only when the thread has stopped writing there. */
  async download(path: string, memory: Uint8Array, signal: AbortSignal): Promise<ChunkDownloadResult> {
    signal.throwIfAborted();
    const thread = this.#leastBusy();
    const id = this.#nextId++;
    const reply = Promise.withResolvers<ChunkDownloadResult>();
    const post = (message: DownloadThreadMessage): void => thread.worker.postMessage(message);
    const cancel = (): void => post({ cancel: id });
    clearTimeout(thread.idleTimer);
    thread.worker.ref();
    thread.pending.set(id, reply);
    signal.addEventListener("abort", cancel, { once: true });
    try {
      post({ id, path, memory });
      const result = await reply.promise;
      signal.throwIfAborted();
      return result;
    } finally {
      signal.removeEventListener("abort", cancel);
      thread.pending.delete(id);
      if (thread.pending.size === 0) this.#rest(thread);
    }
  }

  /** Ends each thread as soon as it is idle. */
  close(): void {
    this.#isClosed = true;
    for (const thread of this.#threads) if (thread.pending.size === 0) this.#end(thread);
  }

  #leastBusy(): Thread {
    const [best] = [...this.#threads].sort((one, other) => one.pending.size - other.pending.size);
    const isFull = this.#threads.size >= Math.min(MAX_THREADS, availableParallelism());
    if (best !== undefined && (best.pending.size === 0 || isFull)) return best;
    const script = new URL(`./get-thread${extname(import.meta.url)}`, import.meta.url);
    const worker = new Worker(script, { workerData: this.#route, resourceLimits: HEAP_LIMITS });
    const thread: Thread = { worker, pending: new Map() };
    worker.on("message", ({ id, result }: ChunkDownloadReply) => thread.pending.get(id)?.resolve(result));
    worker.on("error", (error) => {
      this.#threads.delete(thread);
      for (const { reject } of thread.pending.values()) reject(error);
    });
    this.#threads.add(thread);
    return thread;
  }

  #rest(thread: Thread): void {
    thread.worker.unref();
    if (this.#isClosed) this.#end(thread);
    else thread.idleTimer = setTimeout(() => this.#end(thread), IDLE_TIMEOUT_MS).unref();
  }

  #end(thread: Thread): void {
    clearTimeout(thread.idleTimer);
    this.#threads.delete(thread);
    void thread.worker.terminate();
  }
}
