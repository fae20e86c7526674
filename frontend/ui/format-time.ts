const FORMATS = {
  second: new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" }),
  minute: new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" }),
  "utc-day": new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeZone: "UTC" }),
};

export type TimePrecision = keyof typeof FORMATS;

/** Formats a Unix time as every page does, such as `Jan 2, 2027, 3:04 PM`, in the browser's language and time zone. */
export const formatTime = (at: number, precision: TimePrecision = "minute"): string =>
  FORMATS[precision].format(at * 1000);
