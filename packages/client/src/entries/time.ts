export { systemClock } from "../base/clock.ts";
export { durationArgument } from "../base/duration-text.ts";
export { poll } from "../base/polling.ts";
