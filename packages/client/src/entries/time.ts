export { systemClock } from "../base/clock.ts";
export { poll } from "../base/polling.ts";
