export { describeEndKind } from "../model/ends.ts";
export { describeRestartCause } from "../model/restart-cause.ts";
export { describePhase, describeState } from "../run/state-words.ts";
