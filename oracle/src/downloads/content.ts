import { createHash } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Expired, type Get, Limited, nameOf, Unfit } from "./get.ts";
import type { RemoteFile } from "./listing.ts";

const RETRY_MS = 200;
const MAX_RETRY_MS = 60_000;
/** Maximum number of times to renew a file's link without receiving a byte. */
const MOST_LINKS = 3;
/** Larger files come in ranges of this size, in bytes: Hugging Face does not send its largest ones whole. */
const RANGE_BYTES = 8 * 2 ** 30;

export interface Reading {
  readonly get: Get;
  /** Gives a file a new link, because its own has expired. Throws `Unfit` if it cannot get one. */
  readonly renew: (file: RemoteFile) => Promise<void>;
  /** Called with each problem that another attempt may solve, and with undefined when bytes come again. */
  readonly onProblem: (problem: string | undefined) => void;
  readonly signal: AbortSignal;
  /** Default: `RANGE_BYTES`. */
  readonly rangeBytes?: number;
}

/** Repeats work until it succeeds. Throws if `signal` aborts, or if the error is `Unfit`. Both name the source. */
export async function untilDone<T>(
  source: string,
  { onProblem, signal }: Pick<Reading, "onProblem" | "signal">,
  work: () => Promise<T>,
): Promise<T> {
  for (let wait = RETRY_MS; ; wait = Math.min(2 * wait, MAX_RETRY_MS)) {
    try {
      const done = await work();
      onProblem(undefined);
      return done;
    } catch (error) {
      signal.throwIfAborted();
      const why = `${(error as Error).message} (${source})`;
      if (error instanceof Unfit) throw new Unfit(why);
      await backOff(error, why, wait, { onProblem, signal });
    }
  }
}

/** Waits before the next try. A rate limit says how long, and the countdown tells the client that the node has not stalled. */
async function backOff(
  error: unknown,
  why: string,
  ms: number,
  { onProblem, signal }: Pick<Reading, "onProblem" | "signal">,
): Promise<void> {
  onProblem(why);
  if (!(error instanceof Limited)) return sleep(ms, undefined, { signal });
  for (let left = error.seconds; left > 0; left--) {
    onProblem(`waiting ${left} s: ${why}`);
    await sleep(1_000, undefined, { signal });
  }
}

/**
 * Downloads a file. If the connection breaks, it continues where it was, and tries until `signal` aborts. After the last byte it
 * checks the file's size and hash, and throws `Unfit` if it is another one.
 */
export async function* contentOf(file: RemoteFile, reading: Reading): AsyncGenerator<Buffer, void, void> {
  const { get, renew, onProblem, signal, rangeBytes = RANGE_BYTES } = reading;
  const { hash: expected, size, etag } = file;
  const hash = expected && createHash(expected.kind).update(expected.head ?? "");
  const isETag = expected?.kind === "md5";
  let isHashed = hash !== undefined && !(isETag && size === 0);
  let at = 0;
  let links = 0;
  for (let wait = RETRY_MS; at !== size; ) {
    try {
      const last = size !== undefined && size > rangeBytes ? Math.min(size, at + rangeBytes) - 1 : undefined;
      const answer = await get({ url: file.url, offset: at, last, etag, signal });
      // The ETag of an object that its owner's key encrypts looks like an MD5 but is not one.
      if (isETag && String(answer.headers["x-amz-server-side-encryption"]).startsWith("aws:kms"))
        isHashed = false;
      let skip = answer.statusCode === 206 ? 0 : at; // this server always begins at the beginning
      for await (const bytes of answer as AsyncIterable<Buffer>) {
        const fresh = bytes.subarray(skip);
        skip -= bytes.length - fresh.length;
        if (fresh.length === 0) continue;
        at += fresh.length;
        if (size !== undefined && at > size) throw new Unfit(`it has more than ${size} bytes`);
        hash?.update(fresh);
        wait = RETRY_MS;
        links = 0;
        onProblem(undefined);
        yield fresh;
      }
      if (size === undefined || at === size) break;
      if (at - 1 !== last) throw new Error(`it ended after ${at} of ${size} bytes`);
    } catch (error) {
      signal.throwIfAborted();
      const why = `${(error as Error).message} (${nameOf(file.url)})`;
      if (error instanceof Unfit) throw new Unfit(why);
      if (error instanceof Expired) {
        if (++links > MOST_LINKS) throw new Unfit(`${nameOf(file.url)}: the bucket refuses new links too`);
        await renew(file);
        continue;
      }
      await backOff(error, why, wait, reading);
      wait = Math.min(2 * wait, MAX_RETRY_MS);
    }
  }
  const got = hash?.digest("hex");
  if (isHashed && got !== expected?.hex)
    throw new Unfit(`${nameOf(file.url)} has the hash ${got}, not ${expected?.hex}`);
}
