import { withoutControls } from "./text.ts";

export type CsvCell = string | number | bigint | undefined;

/** Returns rows as CSV (RFC 4180). Missing values are empty. */
export function toCsv(rows: readonly (readonly CsvCell[])[]): string {
  return rows.map((row) => `${row.map(csvCell).join(",")}\r\n`).join("");
}

/**
 * Encodes one cell. Some text is untrusted, so anything that a spreadsheet would read as a formula gets a leading
 * apostrophe (OWASP, CSV injection). Numbers are left unchanged. CSV is also printed, so control characters become `?`.
 */
function csvCell(value: CsvCell): string {
  const text = String(value ?? "");
  const isNumber = /^-?\d+(\.\d+)?(e[-+]?\d+)?$/.test(text);
  const safe = !isNumber && /^\s*[=+\-@\t\r\n|]/.test(text) ? `'${text}` : text;
  // A spreadsheet that splits at semicolons or tabs starts a cell after each, and after a line break, even between these quotes.
  const whole = safe.replace(/([;\t\r\n] *)(?=[=+\-@|])/g, "$1'");
  const shown = withoutControls(whole);
  return /[",\r\n]|^\s|\s$/.test(shown) ? `"${shown.replaceAll('"', '""')}"` : shown;
}
