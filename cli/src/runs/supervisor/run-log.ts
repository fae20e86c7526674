/** The file in which the background supervisor tells what happens to the runs of one command. It omits the tasks' output. */

import { appendFileSync } from "node:fs";
import type { SupervisorEvent } from "@dekuper/client";
import { describeMove } from "@dekuper/client/internal/runs";

export function appendToLog(logFile: string, line: string): void {
  try {
    appendFileSync(logFile, `${line}\n`, { mode: 0o600 });
  } catch {
    // A full disk must not end the supervision, and the run's record has its decisions too.
  }
}

/** Returns undefined for an event that is not worth a line. */
export function lineOfEvent(event: SupervisorEvent): string | undefined {
  switch (event.kind) {
    case "message":
    case "notice":
      return event.words;
    case "activity":
      return [event.doing, event.detail].filter(Boolean).join(": ");
    case "replaced":
      return event.isMoved ? describeMove(event.run, event.site) : undefined;
    case "progress": {
      const { progress } = event;
      if (progress.step === "ordered") return `launched run ${progress.taskId.slice(0, 10)}`;
      if (progress.step === "preparing") return progress.warning;
      return progress.step === "failed" ? `${progress.provider}: ${progress.words}` : undefined;
    }
    default:
      return undefined;
  }
}
