import { readFileSync } from "node:fs";

/** Prints the seconds since the machine booted, to a hundredth. So a first output tells itself when it was written. */
export const UPTIME_COMMAND: string[] = ["cat", "/proc/uptime"];
/** What it prints. */
export const UPTIME_LINE = /^(\d+\.\d\d) \d+\.\d\d$/m;

/** Milliseconds since the machine booted, read from the first line of `/proc/uptime` in a text. */
export function uptimeMs(text = readFileSync("/proc/uptime", "utf8")): number {
  const seconds = Number(UPTIME_LINE.exec(text)?.[1]);
  if (Number.isNaN(seconds)) throw new Error(`no uptime in ${JSON.stringify(text)}`);
  return Math.round(seconds * 1_000);
}
