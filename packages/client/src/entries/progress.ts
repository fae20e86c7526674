export { diagnose } from "../run/read/advice.ts";
export { describeGoodput, type Goodput, goodputOf } from "../run/read/goodput.ts";
export type { LastError } from "../run/read/last-error.ts";
export { changesOf, type LiveState } from "../run/read/live-state.ts";
export { findMetrics, mayHoldMetrics, outputInMemory } from "../run/read/metrics.ts";
export { observationsOf, type RefusedHost } from "../run/read/observations.ts";
export { describePace, type Pace, paceOf } from "../run/read/pace.ts";
export { type RunReader, requireNotSuperseded } from "../run/read/reader.ts";
export {
  describeChange,
  joinMetrics,
  mainMetricName,
  readTraining,
  type Training,
  type TrainingRun,
  trainingOf,
} from "../run/read/training.ts";
