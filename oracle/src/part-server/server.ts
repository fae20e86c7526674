import { randomBytes } from "node:crypto";
import { extname } from "node:path";
import { Worker } from "node:worker_threads";
import {
  type AnswerOf,
  checkRequest,
  DekuperError,
  type Digest,
  encodeAnswer,
  encodeFailure,
  type LeaseRef,
  type PartServerWay,
} from "@dekuper/protocol";
import { type Address, bytesToHex } from "viem";
import type { CountPeer, PeerLog } from "../peer/options.ts";
import { PartDesk } from "../peer/part-desk.ts";
import type { ReadPolicy } from "../peer/peer.ts";
import type { BlobStore } from "../store/blob-store.ts";
import { identityOf, partKeyOf } from "./keys.ts";
import { connectThreads } from "./thread-calls.ts";
import type { PartRequests, WorkerOptions, WorkerWork } from "./worker.ts";

export interface PartServerOptions {
  /** Default: every address of this machine. */
  readonly host?: string | undefined;
  /** 0: any free one. */
  readonly port: number;
  readonly store: BlobStore;
  readonly policy: ReadPolicy;
  readonly count: CountPeer;
  readonly log: PeerLog;
}

/** Transfers parts over TLS instead of libp2p. */
export interface PartServer {
  readonly port: number;
  /** Returns port and key for a consumer, or for another node that may read one output. Throws `INSUFFICIENT_FUNDS` if the consumer has no money in the market. */
  access(consumer: Address | undefined, tree?: Digest): Promise<AnswerOf<"parts">>;
  /**
   * Gets parts of a lease's inputs from another node, unless they are here. `way` is called only if necessary. Throws
   * `PEER_UNREACHABLE` or `BLOB_NOT_FOUND`.
   */
  copy(
    consumer: Address | undefined,
    lease: LeaseRef,
    parts: readonly Digest[],
    way: () => Promise<PartServerWay>,
  ): Promise<void>;
  stop(): Promise<void>;
}

/**
 * Starts the part server in its own thread, which transfers all bytes. The daemon's thread only decides what
 * is stored and who may read it. Throws `PORT_TAKEN`.
 */
export async function startPartServer(options: PartServerOptions): Promise<PartServer> {
  const { host, port: wanted, store, policy, count, log } = options;
  const desk = new PartDesk(store, policy);
  const requests: PartRequests = {
    offer: async ({ consumer, put }) => {
      const { digest, size: _, ...lease } = checkRequest("put", put);
      return desk.offer(await desk.requireCustomer(consumer), lease, digest);
    },
    keep: async ({ consumer, put, file }) => {
      const { digest, size, ...lease } = checkRequest("put", put);
      await store.adopt(digest, file, size, await desk.requireCustomer(consumer));
      desk.given(consumer, lease, digest);
      count("blob_bytes_in", size);
    },
    find: async ({ consumer, tree, get }) => {
      const { digest } = checkRequest("get", get);
      if (tree === undefined) desk.requireReader(consumer, digest);
      else desk.requireOutput(tree, digest);
      return store.fileOf(digest);
    },
    failure: async ({ code, message }) =>
      encodeFailure(code === undefined ? new Error(message) : new DekuperError(code, message)),
    sent: async ({ bytes }) => count("blob_bytes_out", bytes),
  };
  const secret = randomBytes(32);
  const answers = {
    isThere: encodeAnswer("put", { isThere: true }),
    isMissing: encodeAnswer("put", { isThere: false }),
  };
  const workerData: WorkerOptions = { secret, inbox: store.inbox, host, port: wanted, answers };
  // Use this file's extension: .ts in the repository, .js in packages.
  const file = new URL(`./worker${extname(import.meta.url)}`, import.meta.url);
  const worker = new Worker(file, { workerData });
  const failed = new Promise<never>((_, reject) => worker.once("error", reject));
  failed.catch((error: unknown) => log.warn({ err: error }, "part-server-failed"));
  const work = connectThreads<WorkerWork>(worker, requests);
  const stop = async () => void (await worker.terminate());
  let port: number;
  try {
    port = await Promise.race([work.listen(undefined), failed]);
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    port,
    access: async (consumer, tree) => {
      const customer = await desk.requireCustomer(consumer);
      if (tree !== undefined) desk.requireReader(customer, tree);
      const identity = identityOf(customer, tree);
      return { port, identity, key: bytesToHex(partKeyOf(secret, identity)) };
    },
    copy: async (consumer, lease, parts, way) => {
      const customer = await desk.requireCustomer(consumer);
      const missing: Digest[] = [];
      for (const part of parts) if (!(await desk.offer(customer, lease, part))) missing.push(part);
      if (missing.length > 0)
        await work.copy({ consumer: customer, lease, parts: missing, from: await way() });
    },
    stop,
  };
}
