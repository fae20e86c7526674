import type { Message } from "@dekuper/protocol";
import type { Address } from "viem";
import type { ResourceFit } from "./sizing.ts";
import type { TrustVerdict } from "./trust.ts";

/** An offer of a node that can run the task now. */
export interface FoundOffer {
  readonly node: Address;
  /** The provider's self-declared name. */
  readonly provider: string;
  readonly region?: string | undefined;
  /** Number of workers offered: as many as the task can use, up to the node's free capacity. */
  readonly workers: number;
  /** Price of all these workers, in token base units per hour. */
  readonly ratePerHour: bigint;
  /** The resources that each worker gets for that price. Set only for tasks with GPUs. */
  readonly fit?: ResourceFit | undefined;
  /** Each worker's GPUs as the provider describes them, such as `2x H100 80GB`. Unset for a task without GPUs. */
  readonly gpu?: string | undefined;
  /** True if the image is already on the node's machines. */
  readonly hasImage: boolean;
  /** What the node has earned so far, in token base units. */
  readonly paid: bigint;
  /** This consumer's track record with the node. Unset if none of their runs has ended there. */
  readonly record?: ProviderTrackRecord | undefined;
  /** Encrypted size of the project's inputs, caches and volumes that the node already holds, in bytes. */
  readonly keptBytes?: number | undefined;
  /** How long the node retains that data after a run, in seconds. Unset if it retains nothing. */
  readonly volumeSeconds?: number | undefined;
  /** Hosts that the task needs, but that resolve to no permitted address on this node. Unset if the node does not know. */
  readonly unreachable?: readonly string[] | undefined;
  /** Set if the node's owner may preempt the run, which then has `noticeSeconds` to save. */
  readonly interruptible?: { readonly noticeSeconds: number } | undefined;
  /** The speed at which the node copies a checkpoint from a pod to its disk, by its own test. Unset if it has no figure. */
  readonly copyBytesPerSecond?: number | undefined;
  /** How files would reach the node. Set only if the run would use this node, and it has no reachable open port. */
  readonly files?: FileRoute | undefined;
  /** @internal True if the task would join others of the account on a GPU, for less than `ratePerHour`. */
  readonly sharesGpu?: boolean | undefined;
  /** @internal True if the node keeps a queue. */
  readonly hasQueue?: boolean | undefined;
  /** Why the node may receive the task. */
  readonly trust?: TrustVerdict | undefined;
}

/** What a node outside the trust policy advertises for a task, in token base units. It has not been asked. */
export interface StrangerPrice extends Pick<FoundOffer, "node" | "provider" | "ratePerHour"> {
  /** Missing if no trusted node has made an offer. */
  readonly savesPerHour?: bigint | undefined;
}

export interface DeclinedOffer {
  readonly node: Address;
  readonly provider: string;
  /** Why the node was ruled out, such as `needs 8 GPUs, its largest machine has 4`. */
  readonly words: string;
  /** True if the node may accept the task later. */
  readonly isForNow: boolean;
  /** The Unix time by which a busy node expects room, unless its runs are extended or others come first. */
  readonly freeAt?: number | undefined;
  /** Set if the node serves only tasks that are `interruptible`. */
  readonly isInterruptible?: true | undefined;
  /** Set if the node or this client is too old. The message in `words` says which. */
  readonly mustUpgrade?: true | undefined;
  /** The node's protocol number, if it is not this release's. */
  readonly protocol?: number | undefined;
  /** Set if the price is above the task's `rate` or `budget`. */
  readonly exceedsLimit?: true | undefined;
  /** Set if the trust policy rules the node out. */
  readonly distrust?: TrustVerdict["reason"] | undefined;
  /** @internal Set if the node takes no images from the task's registry. */
  readonly refusesRegistry?: true | undefined;
  /** @internal Which limit the price exceeds. */
  readonly limit?: "rate" | "budget" | undefined;
  /** @internal The structured form of `words`, if the message mentions a setting. */
  readonly parts?: Message | undefined;
}

export type DeclineReason = Omit<DeclinedOffer, "node" | "provider">;

/** How files are transferred to and from a node. `bytesLeft` is this consumer's remaining quota at the relay. */
export type FileRoute =
  { readonly kind: "direct" | "webrtc" } | { readonly kind: "relay"; readonly bytesLeft: number };

/** A consumer's own track record with a node. */
export interface ProviderTrackRecord {
  /**
   * Number of the consumer's leases that have ended on this node. `failed` counts those that it lost or left without a result.
   * Neither counts a lease that is known to lack a result through no fault of the node.
   */
  readonly runs: number;
  readonly failed: number;
  /** True while the node is a last resort, chosen only if no other node can run the task. */
  readonly isPassedOver: boolean;
  /** @internal The node's failures, and the time for which it ran leases. Each lease counts less as it ages. */
  readonly recent?: { readonly failures: number; readonly seconds: number } | undefined;
}
