import type { Alert, EndReason, Message, RunStatus } from "@dekuper/protocol";
import type { Clock } from "../../base/clock.ts";
import type { Market } from "../../chain/market.ts";
import type { CheckpointBucket } from "../../data/bucket-checkpoints.ts";
import type { Condition } from "../../model/conditions.ts";
import type { EndKind } from "../../model/ends.ts";
import type { SpendingKey } from "../../model/keys.ts";
import type { KnownRun, NodeLeaseRef, OrderedLease, Run } from "../../model/run.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import type { Duties } from "../duties.ts";
import type { CopyOptions, SnapshotCopy } from "./copies.ts";
import type { LogEvent } from "./logs.ts";

export type RunEvent =
  /** Sent on every change. `status` combines the workers of all providers, and `sites` has each provider's own status. */
  | {
      readonly kind: "status";
      readonly status: RunStatus;
      readonly sites: readonly (RunStatus | undefined)[];
    }
  | LogEvent
  /** The output sink or the checkpoint store now contains the newest state. */
  | { readonly kind: "output" | "checkpoint" }
  /** Another provider has taken the place of a lost one, or of one that the run has moved from. */
  | { readonly kind: "replaced"; readonly isMoved?: boolean; readonly run: Run; readonly site: number }
  /** A message for the user. `condition` is set if background work has begun or ceased to fail. */
  | {
      readonly kind: "notice";
      readonly notice: Notice;
      readonly words: string;
      /** @internal The structure of `words`, if they mention a command or a setting. */
      readonly parts?: Message;
      readonly condition?: Condition;
      /** Set for the notices `alert` and `alert-cleared`. */
      readonly alert?: Alert;
    }
  /** The last event: the run is over and no longer costs anything. */
  | {
      readonly kind: "over";
      /** Missing if no node ever answered. */
      readonly status?: RunStatus | undefined;
      readonly words: string;
      /** True if a provider failed, rather than the command. `replaceRun` can then resume the run at another provider. */
      readonly isLost: boolean;
    };

/** The kinds of notice. With the last three, the client also stops the provider's lease. */
export type Notice =
  | "money-short"
  | "draining"
  | "preempted"
  | "moving"
  | "failing"
  | "recovered"
  | "alert"
  | "alert-cleared"
  | "not-copied"
  | "disk-full"
  | "copied"
  | "large-checkpoint"
  | "provider-disk-full"
  | "gpu-unused"
  | "gpu-throttled"
  | "slow-copy"
  | "restarted"
  | "began-again"
  | "unreachable"
  | "reachable"
  | "unreadable"
  | "never-started"
  | "stands-still"
  | "lost";

export interface WatchOptions extends CopyOptions {
  readonly market: Market;
  readonly links: PeerConnections;
  readonly run: KnownRun;
  /**
   * Seconds until an unresponsive provider is considered lost, as long as other nodes' heartbeats arrive. Default: 120, or
   * less if `replace` is set and other nodes cannot reach the provider either.
   */
  readonly lostAfter?: number | undefined;
  /** Replaces a lost provider while the others keep running: see `replaceRun`. Without this, the run ends. */
  readonly replace?: ((run: Run, site: number) => Promise<Run>) | undefined;
  /**
   * Moves a site whose provider has announced a drain: see `moveRun`. If another process has already moved the site, this
   * returns the newer record. Without this, the run ends when the provider drains.
   */
  readonly move?: ((run: Run, site: number) => Promise<Run>) | undefined;
  /** The bucket folder in the spec's `checkpoints`. If set, the nodes' presigned URLs are renewed before they expire. */
  readonly bucket?: CheckpointBucket | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** What a watch has seen of the end of a lease. */
export interface WatchedEnd {
  readonly lease: NodeLeaseRef & Partial<OrderedLease>;
  readonly kind: EndKind;
  /** The node's last status, and when it arrived, in Unix milliseconds. */
  readonly status: RunStatus | undefined;
  readonly statusAt: number;
  /** False if the watch stopped the lease while it heard no node at all, so that this machine may have been cut off. */
  readonly wasOnline: boolean;
  /** False if the order was never mined. */
  readonly wasOrdered: boolean;
}

export interface RunWatchOptions extends Omit<WatchOptions, "replace" | "move"> {
  readonly clock: Clock;
  readonly duties: Duties;
  /** Called when a newer snapshot is safe outside its provider. */
  readonly onCopy?: ((copy: SnapshotCopy) => void) | undefined;
  /** The account's other keys, for the volumes that belong to them. */
  readonly otherKeys?: readonly { readonly key: SpendingKey }[] | undefined;
  readonly noteFor?: ((run: Run, site: number) => Promise<string>) | undefined;
  /** Tells whether another job is waiting for the run's machine. */
  readonly hasNext?: (() => boolean) | undefined;
  /** False if another client supervises the run. This watch then does not stop lost or stalled providers. */
  readonly mayStop: boolean;
  readonly canReplace: boolean;
  readonly canMove: boolean;
  /** Called before the watch stops a lease. If it throws, the stop is tried again later. */
  readonly onStop?: ((lease: NodeLeaseRef, why: EndReason) => Promise<void>) | undefined;
  /** Called before the end of a lease shows in `sites`, and so before its site gets another provider. */
  readonly onEnd?: ((end: WatchedEnd) => Promise<void>) | undefined;
  readonly onEvent: (event: RunEvent) => Promise<void>;
}
