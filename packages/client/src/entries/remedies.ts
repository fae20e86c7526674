export { findRemedy } from "../run/remedies/find-remedy.ts";
export type { Failure, NewSetting, Remedy } from "../run/remedies/remedy.ts";
