import type { Address, Hex } from "viem";
import type { FundingNeed, Shortfall } from "../../chain/balance.ts";
import type { Market } from "../../chain/market.ts";
import type { ResumableTask } from "../../data/restore.ts";
import type { SpendingKey } from "../../model/keys.ts";
import type { OutcomeSource } from "../../model/lease-outcome.ts";
import type { FoundOffer } from "../../model/offer.ts";
import type { OrderedLease, Run, RunStore } from "../../model/run.ts";
import type { PreparedTask } from "../../task/task.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import type { Signer } from "../../transport/signer.ts";
import type { Duties } from "../duties.ts";
import type { PendingOffer } from "./capacity-watch.ts";

interface NodeEventFields {
  readonly node: Address;
  readonly provider: string;
}

/** Progress events between the decision to run and the start of the command. */
export type StartProgress =
  /** `doing` is what the node reports, such as `pulling the image`. */
  | (NodeEventFields & {
      readonly step: "preparing";
      readonly doing: string;
      /** @internal */
      readonly warning?: string;
    })
  /** The upload progress of the encrypted spec and inputs, in bytes. */
  | (NodeEventFields & { readonly step: "sending"; readonly sent: number; readonly total: number })
  /** The node failed before the order, so nothing was paid. The next node is tried. */
  | (NodeEventFields & { readonly step: "failed"; readonly words: string })
  /** All providers are ready. `ratePerHour` is their total, and `shortfall` is set if the balance will not last for the run. */
  | {
      readonly step: "ordering";
      readonly leases: readonly OrderedLease[];
      readonly ratePerHour: bigint;
      readonly shortfall?: Shortfall | undefined;
    }
  | { readonly step: "ordered"; readonly taskId: Hex; readonly transaction: Hex }
  /** The node has the task's key. `watchRun` reports all later progress. */
  | { readonly step: "started"; readonly taskId: Hex; readonly node: Address };

/** @internal Keeps a launch in step with others that must be ordered together. Each method may throw to cancel it. */
export interface GangMember {
  /** Called before a provider prepares the task. */
  preparing(): void;
  /** Resolves once all are prepared. */
  prepared(): Promise<void>;
  /** Resolves with true once the order may be sent, and with false if another launch has started over, so that the quote will expire. */
  quoted(): Promise<boolean>;
}

export interface StartOptions {
  /** The market's wallet must belong to the spending key. */
  readonly market: Market;
  readonly links: PeerConnections;
  readonly key: SpendingKey;
  readonly store: RunStore;
  /** The result of `prepareTask`, or of `resumeTask` to resume an earlier run. */
  readonly task: PreparedTask & ResumableTask;
  /** @internal Passed on to `findOffers`. */
  readonly onSearched?: ((pending: readonly PendingOffer[]) => void) | undefined;
  /** @internal Passed on to `findOffers`. */
  readonly outcomes?: OutcomeSource | undefined;
  /** @internal Passed on to `findOffers`, and to the nodes that prepare the run. */
  readonly ticket?: Hex | undefined;
  /** @internal */
  readonly gang?: GangMember | undefined;
  /** Offers from `findOffers`, the preferred ones first. */
  readonly offers: readonly FoundOffer[];
  readonly onProgress?: ((progress: StartProgress) => void) | undefined;
  /**
   * Decides whether to accept a quote that is higher than the node's offer, or than the price of the failed node that it
   * replaces. By default, each node is held to its own offer. The task's `rate` and `budget` always apply.
   */
  readonly confirmRate?: ((offer: FoundOffer, ratePerHour: bigint) => Promise<boolean>) | undefined;
  /** Called once for each node, including replacements, before it receives any data. Throwing cancels the launch. */
  readonly confirmProvider?: ((offer: FoundOffer) => Promise<void>) | undefined;
  /** @internal Called when a node begins to prepare the order, which may first have waited for the account's others. */
  readonly onAdmitted?: (() => Promise<void>) | undefined;
  /** @internal The account's other keys, whose volumes are included too. */
  readonly otherKeys?: readonly Signer[] | undefined;
  /** @internal Returns the encrypted note about the run that is stored on a site's node: see `runNoteSchema`. */
  readonly noteFor?: ((run: Run, site: number) => Promise<string>) | undefined;
  /** @internal Tells whether another job is waiting for the run's machine. */
  readonly hasNext?: (() => boolean) | undefined;
  /** @internal Called before an order or extension, so that the caller can top up the balance. */
  readonly fund?: ((demand: FundingNeed) => Promise<void>) | undefined;
  /** @internal Retries and reports the delivery of the task's key and the first grant for its bucket. */
  readonly duties?: Duties | undefined;
  /** @internal Called if the order of a saved run will never be mined. */
  readonly onUnordered?: (() => Promise<void>) | undefined;
  /** @internal Called before new leases are stopped because one of them has not got the task's key. */
  readonly onKeyRefused?: ((leases: readonly OrderedLease[]) => Promise<void>) | undefined;
  readonly signal?: AbortSignal | undefined;
}
