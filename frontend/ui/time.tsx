import { formatTime, type TimePrecision } from "./format-time.ts";

/** Shows a Unix time in the browser's time zone. */
export function Time({ at, precision }: { at: number; precision?: TimePrecision }) {
  const date = new Date(at * 1000);
  return (
    <time dateTime={date.toISOString()} title={date.toUTCString()}>
      {formatTime(at, precision)}
    </time>
  );
}
