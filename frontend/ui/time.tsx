const FORMATS = {
  second: new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" }),
  minute: new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" }),
};

/** Shows a Unix time in the browser's time zone. */
export function Time({ at, precision = "second" }: { at: number; precision?: keyof typeof FORMATS }) {
  const date = new Date(at * 1000);
  return (
    <time dateTime={date.toISOString()} title={date.toUTCString()}>
      {FORMATS[precision].format(date)}
    </time>
  );
}
