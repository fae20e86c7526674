import type { RunReader } from "@dekuper/client/internal/progress";
import type { LogEvent } from "@dekuper/client/internal/runs";

type ReadLogs = RunReader["logs"];

const NEWLINE = 10;

/**
 * Like `read`, but starts at the last `lines` lines of each worker. Providers serve logs by byte offset and do not announce
 * their length, so the log is read to its current end first. Following reads it again, and skips what that pass has covered.
 */
export async function readLogTail(
  read: ReadLogs,
  lines: number,
  ...[options, onEvent]: Parameters<ReadLogs>
): Promise<void> {
  const tails = new Map<number, Tail>();
  const covered = new Map<number, number>();
  await read({ ...options, follow: false }, (event) => {
    const tail = tails.get(event.rank) ?? new Tail(lines);
    tails.set(event.rank, tail);
    tail.add(event);
    covered.set(event.rank, (covered.get(event.rank) ?? 0) + lengthOf(event));
  });
  for (const tail of tails.values()) for (const event of tail.events) await onEvent(event);
  if (!options.follow) return;
  await read({ ...options, onWarning: () => undefined }, async (event) => {
    const skipped = covered.get(event.rank) ?? 0;
    covered.set(event.rank, Math.max(0, skipped - lengthOf(event)));
    if (skipped < lengthOf(event)) await onEvent(withoutStart(event, skipped));
  });
}

const lengthOf = (event: LogEvent): number => (event.kind === "gap" ? event.bytes : event.bytes.length);

const withoutStart = (event: LogEvent, bytes: number): LogEvent =>
  event.kind === "gap"
    ? { ...event, bytes: event.bytes - bytes }
    : { ...event, offset: event.offset + bytes, bytes: event.bytes.subarray(bytes) };

/** Holds the last lines of one worker's log. As with `tail`, an unfinished line counts. */
class Tail {
  readonly events: LogEvent[] = [];
  readonly #limit: number;
  #newlines = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  add(event: LogEvent): void {
    if (this.#limit === 0 || lengthOf(event) === 0) return;
    this.events.push(event);
    if (event.kind === "gap") return;
    for (const byte of event.bytes) if (byte === NEWLINE) this.#newlines++;
    const allowed = event.bytes.at(-1) === NEWLINE ? this.#limit : this.#limit - 1;
    while (this.#newlines > allowed) {
      const first = this.events.shift();
      if (first?.kind !== "log") continue;
      const end = first.bytes.indexOf(NEWLINE) + 1;
      if (end === 0) continue;
      this.#newlines--;
      if (end < first.bytes.length) this.events.unshift(withoutStart(first, end));
    }
  }
}
