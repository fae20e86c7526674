import { availableParallelism } from "node:os";
import { Worker } from "node:worker_threads";

const MAX_THREADS = 4;
/** An idle thread is terminated after this long. */
const IDLE_TIMEOUT_MS = 10_000;

/** A small heap triggers garbage collection sooner, which also frees the thread's discarded buffers. */
const HEAP_LIMITS = { maxYoungGenerationSizeMb: 4, maxOldGenerationSizeMb: 64 };

/** A small pool of worker threads that start on demand and exit when idle. Idle threads do not keep the process alive. */
export class Threads<Work, Answer> {
  private readonly file: URL;
  private readonly workerData: unknown;
  private readonly most: number;
  private readonly idle = new Map<Worker, NodeJS.Timeout>();
  private readonly waiting: (() => void)[] = [];
  private busy = 0;

  /** The script in `file` must send one reply per message. `most` is the pool size, by default one thread per core, up to 4. */
  constructor(file: URL, workerData?: unknown, most = Math.min(MAX_THREADS, availableParallelism())) {
    this.file = file;
    this.workerData = workerData;
    this.most = most;
  }

  /** Runs `work` on a thread, queueing until one is free. If `signal` aborts, the thread is terminated. */
  async do(work: Work, signal?: AbortSignal): Promise<Answer> {
    while (this.busy >= this.most) await new Promise<void>((resolve) => this.waiting.push(resolve));
    this.busy++;
    const stop = Promise.withResolvers<never>();
    const abort = () => stop.reject(signal?.reason);
    signal?.addEventListener("abort", abort, { once: true });
    let thread: Worker | undefined;
    try {
      signal?.throwIfAborted();
      thread = this.take();
      const answer = await Promise.race([postAndAwaitReply<Answer>(thread, work), stop.promise]);
      this.rest(thread);
      return answer;
    } catch (error) {
      void thread?.terminate();
      throw error;
    } finally {
      signal?.removeEventListener("abort", abort);
      this.busy--;
      this.waiting.shift()?.();
    }
  }

  /** Terminates all idle threads. */
  close(): void {
    for (const [thread, timer] of this.idle) {
      clearTimeout(timer);
      void thread.terminate();
    }
    this.idle.clear();
  }

  private take(): Worker {
    const [first] = this.idle;
    if (first === undefined)
      return new Worker(this.file, { workerData: this.workerData, resourceLimits: HEAP_LIMITS });
    const [thread, timer] = first;
    clearTimeout(timer);
    this.idle.delete(thread);
    thread.ref();
    return thread;
  }

  private rest(thread: Worker): void {
    thread.unref();
    const end = () => {
      this.idle.delete(thread);
      void thread.terminate();
    };
    this.idle.set(thread, setTimeout(end, IDLE_TIMEOUT_MS).unref());
  }
}

function postAndAwaitReply<Answer>(thread: Worker, work: unknown): Promise<Answer> {
  const { promise, resolve, reject } = Promise.withResolvers<Answer>();
  thread.once("message", resolve).once("error", reject);
  thread.postMessage(work);
  return promise.finally(() => thread.off("message", resolve).off("error", reject));
}
