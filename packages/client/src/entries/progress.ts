export { diagnose } from "../run/read/advice.ts";
export { isFollowedLocally } from "../run/read/changes.ts";
export { describeGoodput, type Goodput, goodputOf } from "../run/read/goodput.ts";
export { type LastError, lastErrorIn } from "../run/read/last-error.ts";
export { changesOf, type LiveState } from "../run/read/live-state.ts";
export { outputInMemory, searchOutput } from "../run/read/metrics.ts";
export { describePace, type Pace, paceOf } from "../run/read/pace.ts";
export { type RunReader, requireNotSuperseded } from "../run/read/reader.ts";
export {
  describeChange,
  findResumedIn,
  findRunByOrder,
  isDeletedRun,
  joinFoundCurves,
  joinMetrics,
  mainMetricName,
  type Training,
  type TrainingRun,
  traceTraining,
  trainingOf,
} from "../run/read/training.ts";
