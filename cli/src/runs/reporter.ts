import { once } from "node:events";
import type { Phase, SupervisorEvent } from "@dekuper/client";
import { describeShortfall } from "@dekuper/client/internal/account";
import type { StartProgress } from "@dekuper/client/internal/offers";
import {
  type Condition,
  describeMove,
  formatProviderNames,
  publicCondition,
} from "@dekuper/client/internal/runs";
import type { RunPhase, WorkerState } from "@dekuper/protocol";
import type { CommandContext } from "../context/context.ts";
import { formatBytes } from "../output/format.ts";
import { createLogEventPrinter } from "../output/log-events.ts";
import { createLogSanitizer } from "../output/log-filter.ts";
import { createMergedLog, gapMarkerOf } from "../output/merged-log.ts";

const PHASE_LABELS: Readonly<Record<RunPhase, string>> = {
  waiting: "starting the command",
  starting: "unpacking the inputs",
  running: "running",
  ending: "saving the output",
  over: "ended",
  unknown: "running",
};

/** The kinds of supervisor notice that count as warnings, and so are printed even with `--json`. */
export const WARNING_NOTICES: readonly string[] = [
  "money-short",
  "failing",
  "alert",
  "not-copied",
  "unreadable",
  "draining",
  "preempted",
  "began-again",
  "gpu-unused",
  "gpu-throttled",
  "slow-copy",
  "disk-full",
  "provider-disk-full",
];

/** Prints a run's events: the workers' logs on stdout, and progress and notices on stderr. */
export class Reporter {
  /** The providers' names for the progress line, while several of them prepare the run at once. */
  together: string | undefined;
  /** True once the user has been warned that the balance is too low. */
  hasWarnedOfBalance = false;
  /** Number of the run's workers. Set it before the first log arrives. */
  workers = 1;
  /** Called when a queued run gets a provider, before its first log output. */
  onOrdered: (() => Promise<void>) | undefined;
  readonly #context: CommandContext;
  readonly #shown: ReturnType<typeof createLogSanitizer>;
  readonly #asEvent: ReturnType<typeof createLogEventPrinter>;
  #merged: ReturnType<typeof createMergedLog> | undefined;
  #states: readonly WorkerState[] = [];
  #state = "";
  #phase: Phase | undefined;
  #isStarted = false;

  constructor(context: CommandContext) {
    this.#context = context;
    this.#shown = createLogSanitizer(context.out);
    this.#asEvent = createLogEventPrinter(context.out);
  }

  /** Prints the `started` event. Programs that read `--events` expect it first, unless the run has to wait for a provider. */
  start(run: { readonly name: string; readonly taskId: string }): void {
    const { out } = this.#context;
    this.#isStarted = true;
    out.event("started", run);
    if (this.#phase !== undefined) out.event("phase", { phase: this.#phase });
  }

  readonly show = async (event: SupervisorEvent): Promise<void> => {
    const { out, progress } = this.#context;
    switch (event.kind) {
      case "phase":
        this.#phase = event.phase;
        if (this.#isStarted || event.phase === "waiting") return out.event("phase", { phase: event.phase });
        return this.onOrdered?.();
      case "progress":
        return this.#showProgress(event.progress);
      case "activity":
        return progress.step(event.doing, event.detail);
      case "message":
        return this.#note(event.words, event.isWarning);
      case "notice":
        return this.#note(event.words, WARNING_NOTICES.includes(event.notice), event.condition);
      case "status":
        return this.#showStatus(event.status);
      case "log":
        return this.#showLog(event.rank, event.bytes);
      case "gap":
        return out.json
          ? this.#note(
              `The log of worker-${event.rank} is very long: ${formatBytes(event.bytes)} are missing here.`,
            )
          : this.#showLog(event.rank, gapMarkerOf(event.bytes));
      case "replaced":
        return event.isMoved ? this.#note(describeMove(event.run, event.site)) : undefined;
      case "over":
        progress.clear();
        return out.json ? undefined : this.#merged?.end();
    }
  };

  #note(words: string, isWarning = false, condition?: Condition): void {
    const { out, progress } = this.#context;
    progress.clear();
    this.#merged?.clear();
    if (this.#isStarted)
      out.event("notice", { words, isWarning, ...(condition && { condition: publicCondition(condition) }) });
    // A condition is an error of Dekuper's own that can cost money or work, so even --quiet prints it.
    if (out.isQuiet && condition === undefined) return;
    if (isWarning) out.warn(words);
    else if (!out.json) out.remark(words);
  }

  #showStatus({
    phase,
    workers,
    lastLogAt,
    pause,
    ended,
  }: (SupervisorEvent & { kind: "status" })["status"]): void {
    const { out, progress } = this.#context;
    for (const [rank, state] of workers.entries())
      if (state === "lost" && this.#states[rank] !== "lost" && ended === undefined)
        this.#note(`worker-${rank} is lost. A new pod replaces it.`);
    if (this.#state !== `${phase} ${workers}`) out.event("status", { phase, workers });
    this.#states = workers;
    this.#state = `${phase} ${workers}`;
    if (phase !== "running" || lastLogAt === undefined) this.#merged?.clear();
    if (pause === undefined)
      progress.step(PHASE_LABELS[phase], "", { mayFail: !["waiting", "starting", "ending"].includes(phase) });
  }

  async #showLog(rank: number, bytes: Uint8Array): Promise<void> {
    const { out, progress, signal } = this.#context;
    const { stdout } = out.streams;
    progress.clear();
    if (out.hasEvents) this.#asEvent(rank, bytes);
    else if (out.json) return;
    else if (this.workers === 1) stdout.write(this.#shown(rank, bytes));
    else {
      this.#merged ??= createMergedLog(out, this.workers);
      this.#merged.write(rank, this.#shown(rank, bytes));
    }
    if (stdout.writableNeedDrain) await once(stdout, "drain", { signal }).catch(() => undefined);
  }

  #showProgress(event: StartProgress): void {
    const { out, progress, token } = this.#context;
    const { together } = this;
    const preparing = (provider: string, doing: string) =>
      progress.step(
        `preparing ${together ?? provider}`,
        together === undefined ? doing : `${provider}: ${doing}`,
        { mayBeLong: true },
      );
    switch (event.step) {
      case "preparing":
        if (event.warning !== undefined && !out.isQuiet) {
          progress.clear();
          out.warn(event.warning);
        }
        preparing(event.provider, event.doing);
        break;
      case "sending": // inputs are uploaded while the node prepares the run
        preparing(event.provider, `uploaded ${formatBytes(event.sent)} of ${formatBytes(event.total)}`);
        break;
      case "failed":
        progress.clear();
        if (!out.json) out.remark(`${event.provider}: ${event.words}`);
        break;
      case "ordering":
        if (
          event.shortfall !== undefined &&
          token !== undefined &&
          !this.hasWarnedOfBalance &&
          !out.isQuiet
        ) {
          progress.clear();
          out.warn(describeShortfall(event.shortfall, token));
        }
        [this.together, this.hasWarnedOfBalance] = [undefined, false];
        progress.step(`launching on ${formatProviderNames(event)}`);
        break;
      case "ordered":
        if (this.#phase !== "moving") progress.done(`launched run ${event.taskId.slice(0, 10)}`);
        break;
      case "started":
        progress.step("starting the command");
    }
  }
}
