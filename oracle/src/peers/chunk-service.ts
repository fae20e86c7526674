import { createHmac } from "node:crypto";
import {
  type AnswerOf,
  checkRequest,
  DekuperError,
  type Digest,
  type LeaseRef,
  type RequestOf,
} from "@dekuper/protocol";
import { type Address, bytesToHex, zeroHash } from "viem";
import type { BlobStore } from "../storage/chunks/blob-store.ts";
import { readablePinPrefix } from "../storage/chunks/pins.ts";
import type { UploadGrant } from "../storage/chunks/store-process.ts";
import type { IncrementPeerCounter } from "./options.ts";
import type { AccessPolicy } from "./peer.ts";

/** The lease that chunks are uploaded for. `rank` is set if only one worker needs them. */
type UploadDestination = LeaseRef & { readonly rank?: number | undefined };

/** Returns the consumer if it has an escrow balance or a lease here. Otherwise throws `INSUFFICIENT_FUNDS`. */
export async function requireCustomer(policy: AccessPolicy, consumer: Address | undefined): Promise<Address> {
  if (consumer !== undefined && (await policy.isCustomer(consumer))) return consumer;
  throw new DekuperError(
    "INSUFFICIENT_FUNDS",
    `The node stores nothing for ${consumer}: it has no free balance.`,
  );
}

export interface ChunkServerOptions {
  /** The address to listen on. Default: all addresses of this machine. */
  readonly host?: string | undefined;
  /** The port to listen on, or 0 for any free port. */
  readonly port: number;
  readonly store: BlobStore;
  readonly policy: AccessPolicy;
  readonly count: IncrementPeerCounter;
}

/** Controls access to the chunk store's HTTPS server by issuing access tickets. */
export interface ChunkServer {
  readonly port: number;
  /**
   * Issues an access ticket for a consumer. With `tree`, the ticket lets another node read just that tree of the
   * consumer's chunks. Throws `INSUFFICIENT_FUNDS` if the consumer has neither an escrow balance nor a lease here.
   */
  access(consumer: Address | undefined, tree?: Digest): Promise<AnswerOf<"parts">>;
  /** Sets up forwarding of one connection from a consumer to a pod agent's `HOST:PORT`. */
  route(consumer: Address, address: string): Promise<Pick<AnswerOf<"ssh">, "port" | "serverName">>;
  /** Adds the stored chunks to a lease's upload, and returns the positions of the others. */
  has(consumer: Address | undefined, request: RequestOf<"has">): Promise<AnswerOf<"has">>;
  /** Copies a lease's missing chunks from another node. Throws `PEER_UNREACHABLE` or `BLOB_NOT_FOUND`. */
  copy(
    consumer: Address | undefined,
    request: RequestOf<"copy">,
    hostOf: (node: Address) => Promise<string>,
    signal?: AbortSignal,
  ): Promise<void>;
}

/** Starts the chunk server. The store process moves the data, and the daemon only authorizes it. Throws `PORT_TAKEN`. */
export async function startChunkServer(options: ChunkServerOptions): Promise<ChunkServer> {
  const { host = "", store, policy, count } = options;
  const grant = async (
    consumer: Address | undefined,
    sent: UploadDestination,
    size: number,
  ): Promise<UploadGrant> => policy.grant(await requireCustomer(policy, consumer), sent, size);
  const { port, certificate } = await store.listen({
    host,
    port: options.port,
    grant: async ({ upload: { consumer, rank, ...lease }, size }) => {
      const sent = checkRequest("put", { ...lease, ...(rank >= 0 && { rank }), digest: zeroHash, size: 1 });
      return grant(consumer as Address, sent, size);
    },
    counted: async ({ received, sent, relayed }) => {
      count("blob_bytes_in", received);
      count("blob_bytes_out", sent);
      count("session_bytes", relayed);
    },
  });
  return {
    port,
    access: async (consumer, tree) => {
      const customer = await requireCustomer(policy, consumer);
      if (tree !== undefined && (await store.pins(readablePinPrefix(customer), tree)).length === 0)
        throw new DekuperError("BLOB_NOT_FOUND", `This node has no part ${tree} of this consumer's.`);
      const identity = tree === undefined ? customer : `${customer}:${tree}`;
      const key = createHmac("sha256", store.secret).update(`dekuper part server 2 ticket ${identity}`);
      return { port, identity, key: bytesToHex(key.digest()), certificate };
    },
    route: async (consumer, address) => ({ port, serverName: await store.route(consumer, address) }),
    has: async (consumer, { parts, ...sent }) => {
      const missing = new Set(await store.add((await grant(consumer, sent, 0)).pin, parts));
      return { missing: parts.flatMap((name, at) => (missing.has(name) ? at : [])) };
    },
    copy: async (consumer, { parts, from: { node, ...ticket }, ...sent }, hostOf, signal) => {
      const names = await store.add((await grant(consumer, sent, 0)).pin, parts);
      if (names.length === 0) return;
      const upload = { ...sent, consumer: consumer as Address, rank: sent.rank ?? -1 };
      await store.copy({ upload, names, from: { ...ticket, host: await hostOf(node) } }, signal);
    },
  };
}
