import type { RunEvent } from "@dekuper/client";
import { figuresIn } from "./figures.ts";
import { LogBook } from "./log-book.ts";
import type { KeptResult, RunView } from "./run-view.ts";

/** What an event changes in a run's view. Logs go through `book`. */
export function changeOf(event: RunEvent, book: LogBook): Partial<RunView> {
  switch (event.kind) {
    case "status":
      return { status: event.status, sites: event.sites };
    case "log":
      book.write(event.rank, event.bytes);
      return { logs: book.logs() };
    case "gap":
      book.gap(event.rank, event.bytes);
      return { logs: book.logs() };
    case "notice":
      if (event.notice === "restarted") return {}; // the run's history says it, with the time
      return { notice: event.notice === "reachable" ? undefined : event.words };
    case "over":
      book.end();
      return {
        logs: book.logs(),
        ending: event.words,
        isLost: event.isLost,
        notice: undefined,
        ...(event.status && { status: event.status }),
      };
    case "output":
    case "checkpoint":
    case "replaced":
      return {};
  }
}

/** A run whose result this browser holds. */
export function viewOf(result: KeptResult): Partial<RunView> {
  const book = new LogBook();
  for (const [rank, bytes] of result.logs.entries()) book.write(rank, bytes);
  book.end();
  return { result, status: result.status, logs: book.logs(), figures: figuresIn(result.files) };
}
