import type { Skipped } from "@dekuper/client";
import type { ResultStatement, RunStatus } from "@dekuper/protocol";
import { browserStore } from "../storage/browser-store.ts";
import { type Figures, NO_FIGURES } from "./figures.ts";
import type { History, Moment } from "./history.ts";
import { NO_LOGS, type RunLogs } from "./log-book.ts";

/** A result that was fetched and checked. This browser keeps it: its node deletes its own copy after some days. */
export interface KeptResult {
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
}

export const results = browserStore<KeptResult>("results");
/** How runs ended, as their nodes signed it. */
export const endings = browserStore<ResultStatement>("endings");
export const histories = browserStore<History>("histories");

/** Everything that this page knows about a run besides the chain's data. */
export interface RunView {
  readonly logs: RunLogs;
  /** What the job has written to metrics.jsonl. */
  readonly figures: Figures;
  /** Losses of workers, and restarts. */
  readonly moments: readonly Moment[];
  readonly status?: RunStatus | undefined;
  /** What the node of each provider said last. */
  readonly sites?: readonly (RunStatus | undefined)[] | undefined;
  /** The latest message for the user. */
  readonly notice?: string | undefined;
  /** Why the run ended, once it is over. */
  readonly ending?: string | undefined;
  /** The provider failed, not the command. */
  readonly isLost?: boolean | undefined;
  readonly result?: KeptResult | undefined;
  /** How much of the result has arrived; undefined: it is not being fetched. */
  readonly fetching?: string | undefined;
  readonly error?: unknown;
}

/** The initial view of a run. */
export const UNKNOWN: RunView = { logs: NO_LOGS, figures: NO_FIGURES, moments: [] };
