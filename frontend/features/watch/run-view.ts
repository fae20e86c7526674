import type { EndKind, RunOverview } from "@dekuper/client";
import {
  describeEnd,
  endKindOf,
  type ListedFile,
  type LiveState,
  type Skipped,
} from "@dekuper/client/internal";
import type { EndReason, ResultStatement, RunStatus, TaskSpec } from "@dekuper/protocol";
import type { Usage } from "@dekuper/protocol/internal";
import { browserStore } from "../storage/browser-store.ts";
import type { Figures } from "./figures.ts";
import type { History, Moment } from "./history.ts";
import { LogBuffer } from "./log-book.ts";

/** A result that was fetched and checked. This browser keeps it: its node deletes its own copy after some days. */
export interface CachedResult {
  /** By path below /output. */
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** By the worker's rank. */
  readonly logs: readonly Uint8Array[];
  /** What the node left out of the files, with the reason. */
  readonly skipped: readonly Skipped[];
  /** Further entries that the node left out and does not name. */
  readonly unnamed: number;
  /** What the node said last. */
  readonly status: RunStatus;
  readonly sites?: RunView["sites"];
}

/** How a run has ended. */
export interface End {
  readonly kind: EndKind;
  readonly words: string;
}

export const endOf = (status: Parameters<typeof describeEnd>[0]): End => ({
  kind: endKindOf(status),
  words: describeEnd(status),
});

export const results = browserStore<CachedResult>("results");
/** How runs ended, as their nodes signed it. */
export const endings = browserStore<ResultStatement & { readonly ended?: EndReason | undefined }>("endings");
export const histories = browserStore<History>("histories");

/** Everything that this page knows about a run besides the chain's data. */
export interface RunView extends LiveState {
  readonly log: LogBuffer;
  readonly files: readonly ListedFile[];
  readonly leftOut?: Pick<CachedResult, "skipped" | "unnamed">;
  /** At its present provider. */
  readonly usage?: Usage | undefined;
  /** What this page has seen: see `useWholeFigures`. */
  readonly figures: Figures;
  /** Losses of workers, and restarts. */
  readonly moments: readonly Moment[];
  /** The latest message for the user. */
  readonly notice?: string | undefined;
  /** What the supervisor does to get a provider. */
  readonly doing?: string | undefined;
  readonly end?: End | undefined;
  readonly result?: CachedResult | undefined;
  /** This page has what another provider would need. */
  readonly canReplace?: boolean;
  /** Its provider has deleted the files. */
  readonly isDeleted?: boolean;
  /** Nothing more will arrive. */
  readonly isSettled?: boolean;
  readonly error?: unknown;
}

/** The initial view of a run. */
export const UNKNOWN: RunView = { log: new LogBuffer(), files: [], figures: new Map(), moments: [] };

/** The worker whose log tells why a run has failed. */
export const failedRank = (status: RunStatus | undefined): number =>
  Math.max(0, status?.workers.indexOf("failed") ?? 0);

/** What the parts of a run's page share. */
export interface Shown {
  readonly run: RunOverview;
  readonly view: RunView;
  readonly spec: TaskSpec | undefined;
}
