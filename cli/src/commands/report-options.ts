/** Options of the commands that report over a period. */
export const dateRangeOptions = [
  ["--from <day>", "first day, such as 2026-01-31 (UTC)"],
  ["--to <day>", "last day"],
] as const;
export const csvOption = ["--csv", "print CSV for a spreadsheet"] as const;
