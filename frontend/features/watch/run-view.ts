import type { EndKind, RunOverview } from "@dekuper/client";
import type { LiveState } from "@dekuper/client/internal/progress";
import type { DownloadSummary, ListedFile, SkippedEntry } from "@dekuper/client/internal/results";
import { describeEnd, endKindOf } from "@dekuper/client/internal/runs";
import type { EndReason, ResultStatement, RunStatus, TaskSpec, Usage } from "@dekuper/protocol";
import { runCache } from "../storage/run-cache.ts";
import type { MetricCurves } from "./figures.ts";
import type { History, HistoryEvent } from "./history.ts";
import { LogBuffer } from "./log-buffer.ts";

/** A downloaded and verified result. The browser caches it, because the node deletes its copy after some days. */
export interface CachedResult {
  /** The file contents, keyed by their path below /output. */
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** The logs, indexed by worker rank. */
  readonly logs: readonly Uint8Array[];
  /** The files that the node omitted from the result, each with the reason. */
  readonly skipped: readonly SkippedEntry[];
  /** The entries and the providers without which the result is incomplete. */
  readonly lost?: DownloadSummary["lost"];
  readonly missing?: readonly string[] | undefined;
  /** Number of further entries that the node omitted without listing them. */
  readonly unnamed: number;
  /** The files of the pods' home and temporary folders. They may hold credentials, so the browser does not cache them. */
  readonly privateFiles?: DownloadSummary["privateFiles"];
  /** What the pods have observed. Releases up to 0.5.0 did not cache it. */
  readonly incidents?: DownloadSummary["incidents"];
  /** The receipt, if the providers signed the files' digests. */
  readonly receipt?: Uint8Array | undefined;
  readonly receiptProblem?: string | undefined;
  /** The last status that the node reported. */
  readonly status: RunStatus;
  readonly sites?: RunView["sites"];
}

/** How a run has ended. */
export interface EndSummary {
  readonly kind: EndKind;
  readonly words: string;
}

export const endOf = (status: Parameters<typeof describeEnd>[0]): EndSummary => ({
  kind: endKindOf(status),
  words: describeEnd(status),
});

export const resultStore = runCache<CachedResult>("results");
/** Stores how each run ended, as signed by its node. */
export const endStatementStore = runCache<ResultStatement & { readonly ended?: EndReason | undefined }>(
  "endings",
);
export const historyStore = runCache<History>("histories");

/** Everything that this page knows about a run besides the chain's data. */
export interface RunView extends LiveState {
  readonly log: LogBuffer;
  readonly files: readonly ListedFile[];
  readonly leftOut?: Pick<CachedResult, "skipped" | "unnamed" | "privateFiles">;
  /** What the pods have observed, once the result has been read. */
  readonly incidents?: DownloadSummary["incidents"];
  /** The resource usage at the run's current provider. */
  readonly usage?: Usage | undefined;
  /** The metrics that this page has seen. `useFullMetrics` adds those from earlier runs and providers. */
  readonly figures: MetricCurves;
  /** Worker losses and restarts. */
  readonly moments: readonly HistoryEvent[];
  /** The latest message for the user. */
  readonly notice?: string | undefined;
  /** True from the moment at which this tab sends an order, unless that order fails. */
  readonly isOrderSent?: boolean | undefined;
  /** The supervisor's current step in finding a provider. */
  readonly doing?: string | undefined;
  readonly end?: EndSummary | undefined;
  readonly result?: CachedResult | undefined;
  /** True once this browser has checked the result against its providers' signatures. */
  readonly isSignatureChecked?: boolean;
  /** Why the download has no receipt, or an incomplete one. */
  readonly receiptProblem?: string | undefined;
  /** True if this tab holds the data that a replacement provider would need. */
  readonly canReplace?: boolean;
  /** True if the provider has deleted the run's files. */
  readonly isDeleted?: boolean;
  /** True once no more updates will arrive. */
  readonly isSettled?: boolean;
  readonly error?: unknown;
}

/** The initial view of a run. */
export const EMPTY_RUN_VIEW: RunView = { log: new LogBuffer(), files: [], figures: new Map(), moments: [] };

/** Returns the rank of the first failed worker, whose log explains the failure, or 0 if none failed. */
export const failedRank = (status: RunStatus | undefined): number =>
  Math.max(0, status?.workers.indexOf("failed") ?? 0);

export const isInstalling = ({ status, sites = [status] }: Partial<RunView>): boolean =>
  sites.some((site) => site?.phase === "running" && site.isInSetup);

/** The props that the sections of a run's page share. */
export interface RunSectionProps {
  readonly run: RunOverview;
  readonly view: RunView;
  readonly spec: TaskSpec | undefined;
}
