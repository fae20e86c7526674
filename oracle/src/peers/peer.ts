import type { Duplex } from "node:stream";
import type {
  AnswerOf,
  ChannelKind,
  DirectoryNode,
  LeaseRef,
  PeerDirectory,
  Presence,
  RequestOf,
} from "@dekuper/protocol";
import type { Address } from "viem";
import type { UploadGrant } from "../storage/chunks/store-process.ts";

export type { DirectoryNode, PeerDirectory, Presence };

/** The client at the other end of a request. */
export interface Caller {
  /** The consumer that the connection has signed in as, by a `hello` request signed with its spending key. */
  readonly consumer?: Address | undefined;
  /** The registered node that the peer authenticated as. */
  readonly node?: Address | undefined;
  /** The libp2p peer id, which the connection's handshake has proved. */
  readonly peerId?: string;
  /** Where the connection comes from: see `connectionSourceOf`. */
  readonly host?: string;
  /** Fires when the request's stream closes. */
  readonly signal: AbortSignal;
}

/** The requests that a node answers with one message. */
export type UnaryRequestKind = Exclude<
  ChannelKind,
  SessionKind | "hello" | "allowance" | "heartbeats" | "logs" | "put" | "get"
>;

/**
 * A handler for each kind of request. If a kind is restricted to consumers or nodes, `caller.consumer` or `caller.node` is
 * set.
 */
export type RequestHandlers = {
  readonly [Kind in UnaryRequestKind]: (request: RequestOf<Kind>, caller: Caller) => Promise<AnswerOf<Kind>>;
};

/** The requests that open a session with a worker. */
export type SessionKind = "shell" | "dial";

/**
 * Handlers that open a session with a worker. Each stream carries `WorkerSession` frames, and ends when the caller's
 * signal fires.
 */
export type SessionHandlers = {
  readonly [Kind in SessionKind]: (request: RequestOf<Kind>, caller: Caller) => Promise<Duplex>;
};

/** Decides which consumers may read logs and store chunks. */
export interface AccessPolicy {
  /** Returns a lease's consumer, or undefined if the node has no record of the lease. */
  consumerOf(lease: LeaseRef): Address | undefined;
  /**
   * Tells whether a consumer has an escrow balance or a lease here. Anonymous peers cannot evict such a customer's
   * connections.
   */
  isCustomer(consumer: Address): Promise<boolean>;
  /** Authorizes a consumer to upload `size` bytes for a lease. Throws `NOT_FOUND`, `BLOB_QUOTA` or `DISK_FULL`. */
  grant(
    consumer: Address,
    sent: LeaseRef & { readonly rank?: number | undefined },
    size: number,
  ): Promise<UploadGrant>;
}
