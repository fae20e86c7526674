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
import type { Grant } from "../store/store-process.ts";

export type { DirectoryNode, PeerDirectory, Presence };

/** The client at the other end of a request. */
export interface Caller {
  /** The consumer whose spending key signed the link (`hello`). */
  readonly consumer?: Address | undefined;
  /** The registered node that the peer authenticated as. */
  readonly node?: Address | undefined;
  /** Aborts when the stream is gone. */
  readonly signal: AbortSignal;
}

/** The requests that a node answers with one message. */
export type AnsweredKind = Exclude<
  ChannelKind,
  SessionKind | "hello" | "allowance" | "heartbeats" | "logs" | "put" | "get"
>;

/** Answers requests. For kinds with caller "consumer" or "node", this field of `caller` is set. */
export type Answers = {
  readonly [Kind in AnsweredKind]: (request: RequestOf<Kind>, caller: Caller) => Promise<AnswerOf<Kind>>;
};

/** The requests that open a session with a worker. */
export type SessionKind = "shell" | "dial";

/** Opens sessions. The streams carry the frames of `WorkerSession`, and end with the caller's signal. */
export type Sessions = {
  readonly [Kind in SessionKind]: (request: RequestOf<Kind>, caller: Caller) => Promise<Duplex>;
};

/** Decides which consumers may read logs and store parts. */
export interface ReadPolicy {
  /** The consumer of a lease that this node remembers. */
  consumerOf(lease: LeaseRef): Address | undefined;
  /** Tells whether a consumer has free money in the escrow or a lease here. Strangers cannot take such a customer's places. */
  isCustomer(consumer: Address): Promise<boolean>;
  /** Lets a consumer send `size` bytes for a lease. Throws `NOT_FOUND`, `BLOB_QUOTA` or `DISK_FULL`. */
  grant(
    consumer: Address,
    sent: LeaseRef & { readonly rank?: number | undefined },
    size: number,
  ): Promise<Grant>;
}
