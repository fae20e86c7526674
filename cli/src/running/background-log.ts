import { statSync } from "node:fs";
import type { Reporter } from "./reporter.ts";

/** Beyond this size, a background supervisor's log gets only the supervisor's own messages. */
const TASK_OUTPUT_LIMIT = 2 ** 20;

const NOTICE = "\nThis file omits the rest of the task's output. `dekuper logs` shows it.";

/** Wraps `show`, so that a talkative task cannot fill the disk through the file into which this process prints. */
export function withBoundedLog(show: Reporter["show"], logFile: string): Reporter["show"] {
  let isFull = false;
  return async (event) => {
    if (event.kind !== "log" && event.kind !== "gap") return show(event);
    if (isFull) return;
    // A deleted file would grow unseen.
    isFull = (statSync(logFile, { throwIfNoEntry: false })?.size ?? TASK_OUTPUT_LIMIT) >= TASK_OUTPUT_LIMIT;
    return show(isFull ? { kind: "message", words: NOTICE, isWarning: false } : event);
  };
}
