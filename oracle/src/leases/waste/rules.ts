/** Decides which kinds of waste a running lease shows, what its user is told, and when it has to stop. Times are in Unix seconds. */

import {
  type AttemptTime,
  formatSeconds,
  isWasteAllowed,
  type KnownEndReason,
  type LogLosses,
  type Reached,
  type TaskSpec,
} from "@dekuper/protocol";
import type { Divergence } from "../../storage/journal/leases.ts";
import { findLostFinish } from "./began-again.ts";
import type { WorkerLoad } from "./worker-load.ts";

/** A run is stopped once its log has shown a NaN loss for this long. */
export const DIVERGED_SECONDS = 300;
/** While a loss may yet recover, an alert waits for this much. A stop needs as many steps. */
const DIVERGENCE_ALERT = { steps: 3, seconds: 10 } as const;
const UNUSED_GPU_SECONDS = { alert: 600, stop: 1_800 } as const;
/** The time to extend a run that began again. */
const BEGAN_AGAIN_NOTICE_SECONDS = 300;
/** Each sample of a GPU's load covers only a moment. */
const MIN_LOW_SAMPLES = 5;
/** The warning before an idle machine is released, as a share of the time for which it has to be idle. */
const RELEASE_NOTICE_SHARE = 1 / 6;

export type WasteSpec = Pick<TaskSpec, "env" | "duration" | "minUtilization" | "isInteractive">;

export interface WasteFacts {
  readonly now: number;
  readonly spec: WasteSpec;
  readonly attempts: readonly AttemptTime[];
  /** How far the run had got before this lease. */
  readonly given?: Reached | undefined;
  /** Until the command's time limit. */
  readonly secondsLeft: number;
  readonly divergence?: Divergence | undefined;
  /** What the log has shown since the daemon's start. */
  readonly losses?: Pick<LogLosses, "nonFinite" | "heldSeconds" | "trainedSeconds"> | undefined;
  /** The loads of the running workers. Undefined for one whose GPUs are not measured. */
  readonly loads: readonly (WorkerLoad | undefined)[];
  readonly hasUsedGpu: boolean;
  /** Set if it is an idle shell or notebook, and a waiting run could start on its GPUs: how long it may be idle. */
  readonly releaseAfter?: number | undefined;
  /** When each kind that still holds was first found. */
  readonly foundAt: ReadonlyMap<string, number>;
}

export interface Waste {
  readonly kind: KnownEndReason;
  readonly message: string;
  readonly mustStop: boolean;
}

export const findWaste = (facts: WasteFacts): Waste[] =>
  [diverged, cannotFinish, trainsOnCpu, underused, unattended].flatMap((rule) => rule(facts) ?? []);

/** Only the time between NaN lines counts, because a script that has fallen silent may be training on. */
function diverged({ divergence, losses, now, spec }: WasteFacts): Waste | undefined {
  const kind = "diverged";
  const { steps = 0, since = now } = divergence ?? {};
  if (steps < DIVERGENCE_ALERT.steps || now - since < DIVERGENCE_ALERT.seconds) return undefined;
  const fact = "The training has diverged: its loss stays NaN or infinite.";
  if (isWasteAllowed(spec.env, kind)) return { kind, message: `${fact} The run continues.`, mustStop: false };
  const { nonFinite, heldSeconds = 0 } = losses ?? {};
  const seconds =
    nonFinite && nonFinite.steps >= DIVERGENCE_ALERT.steps ? nonFinite.until - nonFinite.since : 0;
  return {
    kind,
    message: `${fact} After ${formatSeconds(DIVERGED_SECONDS)} of that, the run stops.`,
    mustStop: seconds >= Math.max(DIVERGED_SECONDS, 2 * heldSeconds),
  };
}

function cannotFinish(facts: WasteFacts): Waste | undefined {
  const kind = "cannot-finish";
  const lost = findLostFinish(facts.attempts, facts.given, facts.secondsLeft);
  if (lost === undefined || isWasteAllowed(facts.spec.env, kind)) return undefined;
  return {
    kind,
    message:
      `The script began again after step ${lost.reached}, and can no longer reach step ${lost.total} in its time. ` +
      `Unless you extend the run, it saves and stops ${formatSeconds(BEGAN_AGAIN_NOTICE_SECONDS)} after this warning.`,
    mustStop: secondsSinceFound(kind, facts) >= BEGAN_AGAIN_NOTICE_SECONDS,
  };
}

/** Samples can miss the short kernels of a small model, so only a GPU without a CUDA context counts as unused. */
function trainsOnCpu({ loads, hasUsedGpu, losses, attempts, spec }: WasteFacts): Waste | undefined {
  const kind = "trains-on-cpu";
  const { steps, pace } = attempts.at(-1) ?? {};
  if (hasUsedGpu || loads.length === 0 || (steps ?? pace) === undefined || isWasteAllowed(spec.env, kind))
    return undefined;
  const seconds = Math.min(
    losses?.trainedSeconds ?? 0,
    ...loads.map((load) => (load ? load.at - load.measuredSince : 0)),
  );
  if (seconds < UNUSED_GPU_SECONDS.alert) return undefined;
  return {
    kind,
    message:
      "The script trains without having used a GPU. " +
      `After ${formatSeconds(UNUSED_GPU_SECONDS.stop)} of that, the run saves and stops.`,
    mustStop: seconds >= UNUSED_GPU_SECONDS.stop,
  };
}

function underused({ loads, spec: { minUtilization } }: WasteFacts): Waste | undefined {
  if (minUtilization === undefined) return undefined;
  const { percent, seconds } = minUtilization;
  const spans = loads.flatMap(
    (load) =>
      load?.low.flatMap((low) => (low && low.samples >= MIN_LOW_SAMPLES ? load.at - low.since : [])) ?? [],
  );
  const longest = Math.max(0, ...spans);
  if (longest < seconds / 2) return undefined;
  return {
    kind: "underused",
    message: `A GPU stays below ${percent}% load. After ${formatSeconds(seconds)} of that, the run saves and stops.`,
    mustStop: longest >= seconds,
  };
}

function unattended(facts: WasteFacts): Waste | undefined {
  const kind = "unattended";
  const { releaseAfter } = facts;
  if (releaseAfter === undefined) return undefined;
  const notice = Math.ceil(releaseAfter * RELEASE_NOTICE_SHARE);
  const foundAt = facts.foundAt.get(kind) ?? facts.now;
  return {
    kind,
    message:
      `This machine has had neither load nor input for ${formatSeconds(releaseAfter)}, and somebody waits for its GPUs. ` +
      `Unless you use it, its files are saved and it is released ${formatSeconds(notice)} after this warning.`,
    // Only a sample from after the notice shows that the user has not come back.
    mustStop: facts.loads.every((load) => load !== undefined && load.at >= foundAt + notice),
  };
}

const secondsSinceFound = (kind: string, { foundAt, now }: WasteFacts): number =>
  now - (foundAt.get(kind) ?? now);
