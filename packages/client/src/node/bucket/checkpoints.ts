import type { BucketGrant } from "@dekuper/protocol";
import type { CheckpointBucket } from "../../data/bucket-checkpoints.ts";
import { type Env, parseBucketAddress } from "./address.ts";
import type { Bucket } from "./bucket.ts";

function lazyBucketFolder(
  address: string,
  env?: Env,
  signal?: AbortSignal,
): { open(): Promise<Bucket>; keyOf(path: string): string } {
  const { name, path: folder } = parseBucketAddress(address, "checkpoints");
  let bucket: Bucket | undefined;
  return {
    open: async () => {
      bucket ??= await (await import("./bucket.ts")).Bucket.open(name, env, signal);
      return bucket;
    },
    keyOf: (path) => [...folder.split("/").filter(Boolean), path].join("/"),
  };
}

/** Gives access to the bucket folder in a task's `checkpoints` field. Credentials are looked up on first use. */
export function checkpointBucket(address: string, env?: Env, signal?: AbortSignal): CheckpointBucket {
  const { open, keyOf } = lazyBucketFolder(address, env, signal);
  const signSlots = async (
    folder: string,
    count: number,
    lifetime: Parameters<Bucket["linksTo"]>[1],
  ): Promise<BucketGrant> => {
    const bucket = await open();
    const keys = Array.from({ length: count }, (_, number) => keyOf(`${folder}/${number}`));
    return { base: bucket.addressOf(keyOf(`${folder}/`)), ...(await bucket.linksTo(keys, lifetime)) };
  };
  return {
    owner: {
      loginExpiry: async () => (await open()).loginExpiry(),
      loginEnv: async () => (await open()).loginEnv(),
      signReads: (folder, count, readSeconds) => signSlots(folder, count, { readSeconds }),
    },
    signWrites: (folder, count, writeSeconds) => signSlots(folder, count, { writeSeconds }),
    signRead: async (path) => {
      const bucket = await open();
      const { query, signatures } = await bucket.linksTo([keyOf(path)]);
      return `${bucket.addressOf(keyOf(path))}?${query}&X-Amz-Signature=${signatures[0]}`;
    },
    read: async (path, offset, size) => (await open()).read(keyOf(path), offset, size),
  };
}

/**
 * Checks, before anything is paid, that providers can write the checkpoint folder and the user can read it. Returns the
 * bucket's host name. Throws the same errors as `checkOutputTarget`.
 */
export async function checkCheckpointBucket(
  address: string,
  env?: Env,
  signal?: AbortSignal,
): Promise<string> {
  const { open, keyOf } = lazyBucketFolder(address, env, signal);
  const bucket = await open();
  const probe = keyOf(".dekuper-preflight");
  await bucket.requirePresignedPut(probe);
  await bucket.read(probe, 0, 1);
  await bucket.remove(probe).catch(() => undefined); // without delete permission, the one byte stays
  await bucket.read(keyOf("0"), 0, 1); // without list permission, S3 refuses to say that a file is missing
  return new URL(bucket.addressOf("")).hostname;
}
