export { describeEndKind } from "../model/ends.ts";
export { describePhase, describeState } from "../run/state-words.ts";
