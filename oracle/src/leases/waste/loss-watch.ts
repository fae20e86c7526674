import { isDiverged, LogLosses } from "@dekuper/protocol";
import type { LossEvidence } from "../../storage/journal/divergence.ts";
import type { Divergence, LeaseRecord } from "../../storage/journal/leases.ts";
import { LogLineSplitter } from "../progress/log-lines.ts";
import { DIVERGED_SECONDS } from "./rules.ts";

/** A line is dated when it arrives, so a file that was written just after it may look older. */
const LOG_DELAY_MS = 1_000;

type DivergenceFacts = Pick<LeaseRecord, "divergence" | "stopReason">;

/** Follows the training loss of one run, in the log of the worker that prints it most often. Times are in fractional Unix seconds. */
export class LossWatch {
  readonly #workers = new Map<number, { readonly splitter: LogLineSplitter; readonly losses: LogLosses }>();

  read(rank: number, bytes: Uint8Array, at: number): void {
    const worker = this.#workers.get(rank) ?? { splitter: new LogLineSplitter(), losses: new LogLosses() };
    this.#workers.set(rank, worker);
    for (const line of worker.splitter.split(bytes)) worker.losses.read(line, at);
  }

  /** Undefined until a log has had a training loss. */
  get main(): LogLosses | undefined {
    const all = [...this.#workers.values()].map(({ losses }) => losses).filter(({ lines }) => lines > 0);
    return all.sort((one, other) => other.lines - one.lines)[0];
  }

  /** The journal's verdict stands until a log has shown more losses since the daemon's start, and once it has stopped the run. */
  divergenceOf({ divergence: recorded, stopReason }: DivergenceFacts): Divergence | undefined {
    const { main } = this;
    if (main === undefined || stopReason?.reason === "diverged") return recorded;
    if (main.nonFinite === undefined) return undefined;
    if (!isDiverged(main.nonFinite)) return main.finiteAt === undefined ? recorded : undefined;
    const { since, steps, finiteAt } = main.nonFinite;
    const soundUntilMs = finiteAt === undefined ? recorded?.soundUntilMs : soundUntil(finiteAt, since);
    return { since: Math.floor(since), steps, soundUntilMs };
  }

  /** Undefined if the log has no training loss. `hasEnded` means that the commands have exited. */
  evidenceOf(record: DivergenceFacts, now: number, hasEnded: boolean): LossEvidence | undefined {
    const { main } = this;
    const divergence = this.divergenceOf(record);
    if (divergence !== undefined) {
      // A script that has fallen silent may be training on, and must not lose that work in a restart.
      const isCurrent = hasEnded || now - (main?.nonFinite?.until ?? divergence.since) < DIVERGED_SECONDS;
      return { soundUntilMs: divergence.soundUntilMs ?? 0, isDiverged: isCurrent };
    }
    if (main === undefined) return undefined;
    const { finiteAt, since } = main.nonFinite ?? { finiteAt: main.finiteAt, since: now };
    return { soundUntilMs: finiteAt === undefined ? 0 : soundUntil(finiteAt, since), isDiverged: false };
  }
}

/** Scripts save just before or just after they print, so a save belongs to the nearer of two lines. */
const soundUntil = (finiteAt: number, nonFiniteAt: number): number =>
  Math.floor(((finiteAt + nonFiniteAt) / 2) * 1000) - LOG_DELAY_MS;
