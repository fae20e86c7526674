/** Writes a workbook's cell in two ways: for a model, and as its sheet shows it. */
import { format as formatNumber, isDateFormat, isPercentFormat } from "numfmt";

const DAYS_FROM_1900_TO_1904 = 1_462;

/** The formats that a workbook names only by number. Where a date depends on the reader's country, it is ISO 8601. */
export const BUILT_IN_FORMATS: ReadonlyMap<number, string> = new Map(
  Object.entries({
    "0": [1, 59],
    "0.00": [2, 60],
    "#,##0": [3, 61],
    "#,##0.00": [4, 62],
    "$#,##0;($#,##0)": [5, 6],
    "$#,##0.00;($#,##0.00)": [7, 8],
    "0%": [9, 67],
    "0.00%": [10, 68],
    "0.00E+00": [11],
    "# ?/?": [12, 69],
    "# ??/??": [13, 70],
    "d-mmm-yy": [15],
    "d-mmm": [16],
    "mmm-yy": [17],
    "h:mm AM/PM": [18],
    "h:mm:ss AM/PM": [19],
    "h:mm": [20],
    "h:mm:ss": [21],
    "#,##0;(#,##0)": [37, 38],
    "#,##0.00;(#,##0.00)": [39, 40],
    '#,##0;(#,##0);"-"': [41],
    '$#,##0;$(#,##0);$"-"': [42],
    '#,##0.00;(#,##0.00);"-"': [43],
    '$#,##0.00;$(#,##0.00);$"-"': [44],
    "mm:ss": [45],
    "mm:ss.0": [47],
    "##0.0E+0": [48],
    "yyyy-mm-dd": [14, 27, 28, 29, 30, 31, 36, 50, 51, 52, 53, 54, 57, 58, 71, 72, 73, 74, 81],
    "hh:mm:ss": [32, 33, 75, 76, 78, 80],
    "yyyy-mm-dd hh:mm": [22, 77],
    "[h]:mm:ss": [46, 79],
    // These are times in China, and dates in Japan and Korea.
    "[<1]hh:mm:ss;yyyy-mm-dd": [34, 35, 55, 56],
  }).flatMap(([pattern, ids]) => ids.map((id) => [id, pattern] as const)),
);

/** A model gets the built-in dates and times whole, and in one form, whichever part of them a sheet shows. */
export const BUILT_IN_FORMATS_FOR_MODELS: ReadonlyMap<number, string> = new Map([
  ...BUILT_IN_FORMATS,
  ...[15, 16, 17].map((id) => [id, "yyyy-mm-dd"] as const),
  ...[18, 19, 20, 21, 45, 47].map((id) => [id, "hh:mm:ss"] as const),
]);

/** Excel keeps 15 digits. */
const digitsOf = (value: number): string => String(Number(value.toPrecision(15)));

/** Rounds nothing, and keeps only the formats that carry meaning: dates, percentages, codes such as 007 and words such as "Yes". */
export function numberText(value: number, pattern: string | undefined, isFrom1904: boolean): string {
  if (pattern === undefined) return digitsOf(value);
  try {
    if (isDateFormat(pattern)) {
      const isShifted = isFrom1904 && value >= 1 && !/\[(h+|m+|s+)\]/i.test(pattern);
      return formatNumber(pattern, value + (isShifted ? DAYS_FROM_1900_TO_1904 : 0));
    }
    if (pattern.includes("%")) return `${digitsOf(isPercentFormat(pattern) ? 100 * value : value)}%`;
    const isCode = /^00/.test(pattern) && Number.isInteger(value);
    const isWord = pattern.includes('"') && !/[0#?@]|general/i.test(pattern.replace(/"[^"]*"|\[.*?\]/g, ""));
    return isCode || isWord ? formatNumber(pattern, value) : digitsOf(value);
  } catch {
    return digitsOf(value); // the pattern is not valid
  }
}

/** Leaves out the spaces that align a column. A value that its format hides, or cannot show, is written as for a model. */
export function shownNumber(value: number, pattern: string | undefined, isFrom1904: boolean): string {
  try {
    // How many digits the general format shows depends on the column's width.
    const isFormatted = pattern !== undefined && !/^(general|@)$/i.test(pattern) && !isDateFormat(pattern);
    // In `[$€-407]`, the country only chooses the sign. The library would also take its decimal mark.
    const shown =
      isFormatted &&
      formatNumber(pattern.replace(/(?<=\[\$[^\]-]+)-[^\]]*/g, ""), value, { overflow: "" }).trim();
    return shown || numberText(value, pattern, isFrom1904);
  } catch {
    return digitsOf(value); // the pattern is not valid
  }
}

/** A format can put words around a text, as in `"No. "@`. */
export function shownText(text: string, pattern: string | undefined): string {
  if (!text || !pattern?.includes("@")) return text;
  const frame = formatNumber(pattern, "\0", { throws: false }).trim();
  return frame.includes("\0") ? frame.replaceAll("\0", () => text) : text;
}
