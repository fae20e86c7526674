export type CsvCell = string | number | bigint | undefined;

/** Returns rows as CSV (RFC 4180). Missing values are empty. */
export function toCsv(rows: readonly (readonly CsvCell[])[]): string {
  return rows.map((row) => `${row.map(csvCell).join(",")}\r\n`).join("");
}

/**
 * Encodes one cell. If a spreadsheet would read the text as a formula, it adds an apostrophe (OWASP, CSV
 * injection), because strangers choose some texts. Leaves numbers unchanged.
 */
function csvCell(value: CsvCell): string {
  const text = String(value ?? "");
  const isNumber = /^-?\d+(\.\d+)?$/.test(text);
  const safe = !isNumber && /^\s*[=+\-@\t\r\n|]/.test(text) ? `'${text}` : text;
  return /[",\r\n]|^\s|\s$/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
}
