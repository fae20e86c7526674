import type { Duplex } from "node:stream";
import type {
  AnswerOf,
  ChannelKind,
  Digest,
  DirectoryNode,
  LeaseRef,
  PeerDirectory,
  Presence,
  RequestOf,
} from "@dekuper/protocol";
import type { Address } from "viem";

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

/** Decides which consumers may read and store parts. */
export interface ReadPolicy {
  /** The consumer of a lease that this node remembers. */
  consumerOf(lease: LeaseRef): Address | undefined;
  /** Returns the consumer who may read a part, because it belongs to one of their runs. */
  readerOf(part: Digest): Address | undefined;
  /** Tells whether a part belongs to this output of a run, which its consumer may let another node read. */
  isOutput(tree: Digest, part: Digest): boolean;
  /** Tells whether a consumer has free money in the escrow or a lease here. Strangers cannot take such a customer's places. */
  isCustomer(consumer: Address): Promise<boolean>;
  /**
   * Called for each part that a client uploads for a lease, when the part is on disk, even if it was there
   * before. The client gets its answer afterwards, or the error that this throws.
   */
  onPart(lease: LeaseRef, name: Digest, consumer: Address): void;
}
