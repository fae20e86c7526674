import type { EndReason, RunStatus } from "@dekuper/protocol";
import type { Clock } from "../../base/clock.ts";
import type { Market } from "../../chain/market.ts";
import type { CheckpointBucket } from "../../data/bucket-checkpoints.ts";
import type { SpendingKey } from "../../model/keys.ts";
import type { KnownRun, LeaseAt, Run } from "../../model/run.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import type { CopyOptions } from "./copies.ts";
import type { LogEvent } from "./logs.ts";

export type RunEvent =
  /** Sent whenever something has changed. `status` has the workers of all providers; `sites` is what each of them says. */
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
  /** A message for the user. */
  | { readonly kind: "notice"; readonly notice: Notice; readonly words: string }
  /** The last event: the run is over and no longer costs anything. */
  | {
      readonly kind: "over";
      /** Missing if no node ever answered. */
      readonly status?: RunStatus | undefined;
      readonly words: string;
      /** True if a provider failed and not the command. `replaceRun` then continues at another one. */
      readonly isLost: boolean;
    };

/** With the last three reasons, the client stops the provider's part of the run. */
export type Notice =
  | "money-short"
  | "draining"
  | "moving"
  | "not-copied"
  | "disk-full"
  | "copied"
  | "large-checkpoint"
  | "provider-disk-full"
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
  /** Time after which a silent provider counts as lost if others are heard, in seconds. Default: 120, and with `replace` less if other nodes miss it too. */
  readonly lostAfter?: number | undefined;
  /** Hires another provider for a lost one: see `replaceRun`. The other providers go on meanwhile. Default: the run ends. */
  readonly replace?: ((run: Run, site: number) => Promise<Run>) | undefined;
  /**
   * Moves a site whose provider gives notice: see `moveRun`. If another process has moved it, it returns the newer record. Default:
   * the run ends with the provider.
   */
  readonly move?: ((run: Run, site: number) => Promise<Run>) | undefined;
  /** The folder of the spec's `checkpoints`. With it, nodes get new links before theirs expire. */
  readonly bucket?: CheckpointBucket | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** What the owner of a `RunWatch` gives it. */
export interface Watching extends Omit<WatchOptions, "replace" | "move"> {
  readonly clock: Clock;
  /** The account's other keys, for volumes that come from them. */
  readonly otherKeys?: readonly { readonly key: SpendingKey }[] | undefined;
  readonly noteFor?: ((run: Run, site: number) => Promise<string>) | undefined;
  /** False if another client looks after the run. Then the watch stops no provider that is lost or stands still. */
  readonly mayStop: boolean;
  readonly canReplace: boolean;
  readonly canMove: boolean;
  /** Called before the watch stops a lease. If it throws, the stop is tried again later. */
  readonly onStop?: ((lease: LeaseAt, why: EndReason) => Promise<void>) | undefined;
  readonly onEvent: (event: RunEvent) => Promise<void>;
}
