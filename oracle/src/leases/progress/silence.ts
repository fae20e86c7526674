import { DekuperError } from "@dekuper/protocol";

/** Aborts work that makes no progress. Work that makes progress has no time limit. */
export class StallTimeout {
  readonly signal: AbortSignal;
  private readonly silent = new AbortController();
  private readonly timer: NodeJS.Timeout;
  private readonly onTouch: (() => void) | undefined;

  /** Aborts after `ms` milliseconds without progress, or when `parent` aborts. `onTouch` is called on each report of progress. */
  constructor(parent: AbortSignal, ms: number, onTouch?: () => void) {
    this.onTouch = onTouch;
    this.signal = AbortSignal.any([parent, this.silent.signal]);
    this.timer = setTimeout(
      () => this.silent.abort(new DekuperError("TIMED_OUT", `Nothing moved for ${ms / 1000} s.`)),
      ms,
    );
  }

  /** Reports progress, which restarts the timer. */
  touch(): void {
    this.timer.refresh();
    this.onTouch?.();
  }

  end(): void {
    clearTimeout(this.timer);
  }
}
