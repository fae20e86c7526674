import type { Address, Hex } from "viem";
import type { Demand, Shortfall } from "../../chain/balance.ts";
import type { Market } from "../../chain/market.ts";
import type { Restoring } from "../../data/restore.ts";
import type { SpendingKey } from "../../model/keys.ts";
import type { FoundOffer } from "../../model/offer.ts";
import type { OrderedLease, Run, RunStore } from "../../model/run.ts";
import type { PreparedTask } from "../../task/task.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import type { Signer } from "../../transport/signer.ts";

interface AtNode {
  readonly node: Address;
  readonly provider: string;
}

/** Progress events between the decision to run and the start of the command. */
export type StartProgress =
  /** `doing` is what the node reports, such as `pulling the image`. */
  | (AtNode & { readonly step: "preparing"; readonly doing: string })
  /** Uploaded bytes of the sealed spec and inputs. */
  | (AtNode & { readonly step: "sending"; readonly sent: number; readonly total: number })
  /** The node failed before the order, so nothing was paid. The next node is tried. */
  | (AtNode & { readonly step: "failed"; readonly words: string })
  /** All providers are ready. `ratePerHour`: of all together. `shortfall`: set if the balance ends before the run does. */
  | {
      readonly step: "ordering";
      readonly leases: readonly OrderedLease[];
      readonly ratePerHour: bigint;
      readonly shortfall?: Shortfall | undefined;
    }
  | { readonly step: "ordered"; readonly taskId: Hex; readonly transaction: Hex }
  /** The node has the key. `watchRun` tells the rest. */
  | { readonly step: "started"; readonly taskId: Hex; readonly node: Address };

export interface StartOptions {
  /** Its wallet must belong to the spending key. */
  readonly market: Market;
  readonly links: PeerConnections;
  readonly key: SpendingKey;
  readonly store: RunStore;
  /** From `prepareTask`, or from `resumeTask` to go on from an earlier run. */
  readonly task: PreparedTask & Restoring;
  /** Offers from `findOffers`, the preferred ones first. */
  readonly offers: readonly FoundOffer[];
  readonly onProgress?: ((progress: StartProgress) => void) | undefined;
  /**
   * Called if a node asks for more than it offered, or than the failed node whose place it takes. Returns whether to
   * accept. Default: accept each node's own offer, and no more. The task's `rate` and `budget` always hold.
   */
  readonly confirmRate?: ((offer: FoundOffer, ratePerHour: bigint) => Promise<boolean>) | undefined;
  /** Called once before a node gets any data, also one that takes the place of another. An error ends the start. */
  readonly confirmProvider?: ((offer: FoundOffer) => Promise<void>) | undefined;
  /** @internal The account's other keys, whose volumes count too. */
  readonly otherKeys?: readonly Signer[] | undefined;
  /** @internal Returns the sealed note for the node of a site: see `runNoteSchema`. */
  readonly noteFor?: ((run: Run, site: number) => Promise<string>) | undefined;
  /** @internal Called before the balance must suffice for an order or an extension. */
  readonly fund?: ((demand: Demand) => Promise<void>) | undefined;
  /** @internal Called if the order of a saved run will never be mined. */
  readonly onUnordered?: (() => Promise<void>) | undefined;
  readonly signal?: AbortSignal | undefined;
}
