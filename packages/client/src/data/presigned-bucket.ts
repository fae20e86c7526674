/** A checkpoint bucket for a supervisor without credentials, which has only the URLs that the user's machine has presigned. */
import {
  type BucketGrant,
  DekuperError,
  isDekuperError,
  linkTo,
  msg,
  onCommandLine,
} from "@dekuper/protocol";
import { type Clock, timeoutSignal, unixSecondsOf } from "../base/clock.ts";
import { backoff, retry } from "../base/polling.ts";
import type { CheckpointBucket } from "./bucket-checkpoints.ts";

/** The URLs for the slots of one folder. Those of an earlier run can only be read. */
export interface PresignedFolder {
  readonly read: BucketGrant;
  readonly write?: BucketGrant | undefined;
}

/** Enough for the largest manifest on a slow connection. */
const REQUEST_TIMEOUT_MS = 600_000;
const RETRY_FOR_MS = 30_000;

/** `load` returns undefined for a folder without URLs. Such a folder reads as empty, as all do after `expiresAt`. */
export function presignedBucket(
  load: (folder: string) => Promise<PresignedFolder | undefined>,
  expiresAt: number,
  clock: Clock,
): CheckpointBucket {
  const isExpired = (): boolean => unixSecondsOf(clock) >= expiresAt;
  const refuse = (): never => {
    const why = isExpired() ? "have expired" : "are used up";
    throw new DekuperError("BUCKET_REFUSED", `The controller's presigned URLs ${why}.`, {
      hint: msg`Stop the run, and ${onCommandLine("continue it with --resume", "resume it")}, which signs new ones.`,
    });
  };
  const urlOf = async (path: string): Promise<string | undefined> => {
    const at = path.lastIndexOf("/");
    const slot = path.slice(at + 1);
    const grant = isExpired() ? undefined : (await load(path.slice(0, at)))?.read;
    const signature = grant?.signatures[Number(slot)];
    return grant && signature && linkTo(grant.base, grant.query, { path: slot, signature });
  };
  return {
    expiresAt,
    signWrites: async (folder, count) => {
      const grant = (isExpired() ? undefined : (await load(folder))?.write) ?? refuse();
      return { ...grant, signatures: grant.signatures.slice(0, count) };
    },
    signRead: async (path) => (await urlOf(path)) ?? refuse(),
    read: async (path, offset, size) => {
      const url = await urlOf(path);
      if (url === undefined) return undefined;
      const mayPass = (error: unknown): boolean => isDekuperError(error) && error.retryable;
      const pace = { everyMs: backoff(200, 5_000), forMs: RETRY_FOR_MS, mayPass, clock };
      return retry(() => readRange(url, offset, size), pace);
    },
  };
}

async function readRange(url: string, offset: number, size: number): Promise<Uint8Array | undefined> {
  // Errors leave out the query, which is a credential.
  const { host, pathname } = new URL(url);
  const failure = (why: string, retryable: boolean): DekuperError =>
    new DekuperError("BUCKET_REFUSED", `${host}${pathname}: ${why}.`, { retryable });
  const unreachable = (): Promise<never> => Promise.reject(failure("the bucket does not answer", true));
  const headers = { range: `bytes=${offset}-${offset + size - 1}` };
  const answer = await fetch(url, { headers, signal: timeoutSignal(REQUEST_TIMEOUT_MS) }).catch(unreachable);
  if (answer.ok) return new Uint8Array(await answer.arrayBuffer().catch(unreachable));
  await answer.body?.cancel();
  const { status } = answer;
  if (status === 404 || status === 416) return undefined;
  throw failure(`the bucket answered ${status}`, status === 429 || status >= 500);
}
