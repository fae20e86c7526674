/** Writes a workbook's number as its format shows it, but without rounding. */
import { format as formatNumber, isDateFormat, isPercentFormat } from "numfmt";

const DAYS_FROM_1900_TO_1904 = 1_462;

/** The formats that a workbook names only by number. Those for dates and times depend on the reader's country. */
export const BUILT_IN_FORMATS: ReadonlyMap<number, string> = new Map(
  Object.entries({
    "0%": [9, 10, 67, 68],
    "yyyy-mm-dd": [14, 15, 16, 17, 27, 28, 29, 30, 31, 36, 50, 51, 52, 53, 54, 57, 58, 71, 72, 73, 74, 81],
    "hh:mm:ss": [18, 19, 20, 21, 32, 33, 45, 47, 75, 76, 78, 80],
    "yyyy-mm-dd hh:mm": [22, 77],
    "[h]:mm:ss": [46, 79],
    // These are times in China, and dates in Japan and Korea.
    "[<1]hh:mm:ss;yyyy-mm-dd": [34, 35, 55, 56],
  }).flatMap(([pattern, ids]) => ids.map((id) => [id, pattern] as const)),
);

/** Excel keeps 15 digits. */
const digitsOf = (value: number): string => String(Number(value.toPrecision(15)));

/** Dates, percentages, codes such as 007 and words such as "Yes" mean nothing without their format. */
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
