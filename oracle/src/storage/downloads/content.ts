import { createHash } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import {
  type FileFetcher,
  PermanentDownloadError,
  RateLimitError,
  UrlExpiredError,
  withoutQuery,
} from "./get.ts";
import type { RemoteFile } from "./listing.ts";

const INITIAL_RETRY_DELAY_MS = 200;
const MAX_RETRY_DELAY_MS = 60_000;
/** Maximum number of times to renew a file's presigned URL without receiving a byte. */
const MAX_URL_RENEWALS = 3;
/** Larger files are requested in ranges of this size, because Hugging Face does not serve its largest files whole. */
const RANGE_REQUEST_BYTES = 8 * 2 ** 30;

export interface DownloadContext {
  readonly get: FileFetcher;
  /** Replaces a file's expired presigned URL. Throws `PermanentDownloadError` if it cannot get a new one. */
  readonly renew: (file: RemoteFile) => Promise<void>;
  /** Called with the message of each retryable error, and with undefined once data flows again. */
  readonly onProblem: (problem: string | undefined) => void;
  readonly signal: AbortSignal;
  /** Size of each range request, in bytes. Default: `RANGE_REQUEST_BYTES`. */
  readonly rangeBytes?: number;
}

/** Retries `work` until it succeeds, throws `PermanentDownloadError`, or `signal` aborts. Appends `source` to error messages. */
export async function retryUntilSuccess<T>(
  source: string,
  { onProblem, signal }: Pick<DownloadContext, "onProblem" | "signal">,
  work: () => Promise<T>,
): Promise<T> {
  for (let wait = INITIAL_RETRY_DELAY_MS; ; wait = Math.min(2 * wait, MAX_RETRY_DELAY_MS)) {
    try {
      const done = await work();
      onProblem(undefined);
      return done;
    } catch (error) {
      signal.throwIfAborted();
      const why = `${(error as Error).message} (${source})`;
      if (error instanceof PermanentDownloadError) throw new PermanentDownloadError(why);
      await backOff(error, why, wait, { onProblem, signal });
    }
  }
}

/** Waits before a retry. During a rate limit it reports a countdown, so the client can see that the node has not stalled. */
async function backOff(
  error: unknown,
  why: string,
  ms: number,
  { onProblem, signal }: Pick<DownloadContext, "onProblem" | "signal">,
): Promise<void> {
  onProblem(why);
  if (!(error instanceof RateLimitError)) return sleep(ms, undefined, { signal });
  for (let left = error.seconds; left > 0; left--) {
    onProblem(`waiting ${left} s: ${why}`);
    await sleep(1_000, undefined, { signal });
  }
}

/**
 * Streams a remote file. It resumes after a broken connection, and retries until `signal` aborts. Throws `PermanentDownloadError` if the
 * content does not match the expected size or hash.
 */
export async function* streamRemoteFile(
  file: RemoteFile,
  reading: DownloadContext,
): AsyncGenerator<Buffer, void, void> {
  const { get, renew, onProblem, signal, rangeBytes = RANGE_REQUEST_BYTES } = reading;
  const { hash: expected, size, etag } = file;
  const hash = expected && createHash(expected.kind).update(expected.head ?? "");
  const isETag = expected?.kind === "md5";
  let isHashed = hash !== undefined && !(isETag && size === 0);
  let at = 0;
  let links = 0;
  for (let wait = INITIAL_RETRY_DELAY_MS; at !== size; ) {
    try {
      const last = size !== undefined && size > rangeBytes ? Math.min(size, at + rangeBytes) - 1 : undefined;
      const answer = await get({ url: file.url, offset: at, last, etag, signal });
      // The ETag of a KMS-encrypted object looks like an MD5 hash, but is not one.
      if (isETag && String(answer.headers["x-amz-server-side-encryption"]).startsWith("aws:kms"))
        isHashed = false;
      let skip = answer.statusCode === 206 ? 0 : at; // Without a 206, the server sends the file from byte 0.
      for await (const bytes of answer as AsyncIterable<Buffer>) {
        const fresh = bytes.subarray(skip);
        skip -= bytes.length - fresh.length;
        if (fresh.length === 0) continue;
        at += fresh.length;
        if (size !== undefined && at > size)
          throw new PermanentDownloadError(`it has more than ${size} bytes`);
        hash?.update(fresh);
        wait = INITIAL_RETRY_DELAY_MS;
        links = 0;
        onProblem(undefined);
        yield fresh;
      }
      if (size === undefined || at === size) break;
      if (at - 1 !== last) throw new Error(`it ended after ${at} of ${size} bytes`);
    } catch (error) {
      signal.throwIfAborted();
      const why = `${(error as Error).message} (${withoutQuery(file.url)})`;
      if (error instanceof PermanentDownloadError) throw new PermanentDownloadError(why);
      if (error instanceof UrlExpiredError) {
        if (++links > MAX_URL_RENEWALS)
          throw new PermanentDownloadError(
            etag === undefined
              ? `new links are refused too (${withoutQuery(file.url)})`
              : `${withoutQuery(file.url)}: the bucket refuses new links too`,
          );
        await renew(file);
        continue;
      }
      await backOff(error, why, wait, reading);
      wait = Math.min(2 * wait, MAX_RETRY_DELAY_MS);
    }
  }
  const got = hash?.digest("hex");
  if (isHashed && got !== expected?.hex)
    throw new PermanentDownloadError(`${withoutQuery(file.url)} has the hash ${got}, not ${expected?.hex}`);
}
