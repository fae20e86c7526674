import type { Message } from "@dekuper/protocol/internal";
import type { Address } from "viem";
import type { Fit } from "./sizing.ts";

/** An offer of a node that can run the task now. */
export interface FoundOffer {
  readonly node: Address;
  /** The provider's name, as it calls itself. */
  readonly provider: string;
  readonly region?: string | undefined;
  /** Number of workers that the node offers: as many as the task can use and the node has room for. */
  readonly workers: number;
  /** Price of all these workers, in token base units per hour. */
  readonly ratePerHour: bigint;
  /** Set for a task with GPUs: what each worker gets for that price. */
  readonly fit?: Fit | undefined;
  /** The image is on the node's machines already. */
  readonly hasImage: boolean;
  /** What the node has earned so far, in token base units. */
  readonly paid: bigint;
  /** How this consumer's own runs have ended there. Missing if none has. */
  readonly record?: ProviderRecord | undefined;
  /** What the node can do: see `featureWords`. Missing if it runs release 0.1.0. */
  readonly features?: readonly string[] | undefined;
  /** Sealed bytes of the project's inputs, caches and volumes that the node has. */
  readonly keptBytes?: number | undefined;
  /** How long it keeps them after a run, in seconds. Missing if it keeps none. */
  readonly volumeSeconds?: number | undefined;
  /** Hosts that the task needs, and that have no address there which it may reach. Missing if the node does not know. */
  readonly unreachable?: readonly string[] | undefined;
  /** Set for a node that the run would hire, if files cannot go to an open port. */
  readonly files?: FileRoute | undefined;
}

export interface DeclinedOffer {
  readonly node: Address;
  readonly provider: string;
  /** The reason, such as `needs 8 GPUs, its largest machine has 4`. */
  readonly words: string;
  /** True if the node may accept the task later. */
  readonly isForNow: boolean;
  /** Set if the node or this client is too old. `words` say which. */
  readonly mustUpgrade?: true | undefined;
  /** Set if the price is above the task's `rate` or `budget`. */
  readonly exceedsLimit?: true | undefined;
  /** @internal Which of these two it is. */
  readonly limit?: "rate" | "budget" | undefined;
  /** @internal `words` with its typed mentions, if it names a setting. */
  readonly parts?: Message | undefined;
}

export type DeclineReason = Omit<DeclinedOffer, "node" | "provider">;

/** How files travel to and from a node. `bytesLeft`: what the relay would carry for this consumer now. */
export type FileRoute =
  | { readonly kind: "direct" | "webrtc" }
  | { readonly kind: "relay"; readonly bytesLeft: number };

/** A consumer's own experience with a node. */
export interface ProviderRecord {
  /** Number of its leases that have ended, and of those without a result. */
  readonly runs: number;
  readonly failed: number;
  /** True while the node is hired only if no other one can run the task. */
  readonly isPassedOver: boolean;
}
