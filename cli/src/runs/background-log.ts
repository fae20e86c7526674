import { statSync } from "node:fs";
import type { Reporter } from "./reporter.ts";

/** Once a background supervisor's log file has this many bytes, it gets only the supervisor's messages and no task output. */
const MAX_TASK_OUTPUT_BYTES = 2 ** 20;

const TRUNCATION_NOTICE = "\nThis file omits the rest of the task's output. `dekuper logs` shows it.";

/** Wraps an event printer to drop the task's output once `logFile` is full, so that a verbose task cannot fill the disk. */
export function withBoundedLog(show: Reporter["show"], logFile: string): Reporter["show"] {
  let isFull = false;
  return async (event) => {
    if (event.kind !== "log" && event.kind !== "gap") return show(event);
    if (isFull) return;
    // Treat a deleted log file as full: it is still open, so it would keep growing unnoticed.
    isFull =
      (statSync(logFile, { throwIfNoEntry: false })?.size ?? MAX_TASK_OUTPUT_BYTES) >= MAX_TASK_OUTPUT_BYTES;
    return show(isFull ? { kind: "message", words: TRUNCATION_NOTICE, isWarning: false } : event);
  };
}
