/** Finds the numbers in a log line that could be counters. Only their behaviour across lines shows whether they are. */

import { stripVTControlCharacters } from "node:util";

/** One appearance of a possible counter, such as `2000/20000` or `step 2000`. */
export interface CounterReading {
  /** The same for all appearances of one counter. */
  readonly key: string;
  readonly value: number;
  readonly total: number | undefined;
  /** What the line says it counts. `bare` has no words of its own, and `other` has words that mean nothing to us. */
  readonly kind: "step" | "epoch" | "bare" | "other";
}

export interface ParsedLine {
  readonly readings: readonly CounterReading[];
  /** True if the line reports a loss or a similar measurement. */
  readonly hasMetric: boolean;
  readonly isBar: boolean;
}

const MAX_PARSED_LENGTH = 400;
const INTEGER = String.raw`\d{1,3}(?:[,_]\d{3}){1,3}|\d{1,12}`;
/** Matches an integer with an optional total, unless it is part of a decimal, a size, a path or a full date. */
const COUNTER_PATTERN = new RegExp(
  String.raw`(?<![\w./-]|\d[,:])(${INTEGER})(?:(?: ?/ {0,8}| of )(${INTEGER}))?(?![\w/%]|[.,:-]\d)`,
  "g",
);
const UNIT_BEFORE_PATTERN =
  /(?<![a-z_])(?:global_)?(steps?|iter(?:ation)?s?|epoch)(?:\(\w+\))?['"]? ?[:=#]?[ [(]{0,10}$/;
const UNIT_AFTER_PATTERN = /^ (step|iter(?:ation)?|epoch)s\b/;
const BAR_PATTERN = /\d{1,3}%\|[^|]*\|/;
/** Matches a loss, or any number with three decimals that is neither a time of day nor followed by a unit. */
const METRIC_PATTERN =
  /loss\w*\W{1,6}(?:\d|nan)|(?<![\w.]|\d:)\d{1,4}\.\d{3,}(?![\d.]| ?(?:m?s|sec\w*|it|[kmg]i?b)\b)/;

export function parseLine(raw: string): ParsedLine {
  const whole = stripVTControlCharacters(raw.slice(0, MAX_PARSED_LENGTH)).toLowerCase();
  const line = whole.replace(BAR_PATTERN, "|");
  const readings: CounterReading[] = [];
  for (const { 0: text, 1: digits = "", 2: totalDigits, index } of line.matchAll(COUNTER_PATTERN)) {
    const [before, after] = [line.slice(0, index), line.slice(index + text.length)];
    const unit = UNIT_BEFORE_PATTERN.exec(before.slice(-40))?.[1];
    if (unit === undefined && totalDigits === undefined) continue;
    const [value, total] = [
      toInteger(digits),
      totalDigits === undefined ? undefined : toInteger(totalDigits),
    ];
    const isDate = unit === undefined && /^\d\d\/\d\d$/.test(text) && /^ \d\d:\d\d:/.test(after);
    if (isDate || total === 0 || value > (total ?? value)) continue;
    const label = before.match(/[a-z_]{2,}/g)?.at(-1) ?? "";
    const hasWords = (label !== "" && label !== "epoch") || /^ [a-z]/.test(after);
    const kind = kindOf(unit ?? UNIT_AFTER_PATTERN.exec(after)?.[1], hasWords);
    readings.push({ key: `${kind === "epoch" ? "" : `${label} `}${total}`, value, total, kind });
  }
  return { readings, hasMetric: METRIC_PATTERN.test(line), isBar: line !== whole };
}

function kindOf(unit: string | undefined, hasWords: boolean): CounterReading["kind"] {
  if (unit === undefined) return hasWords ? "other" : "bare";
  return unit === "epoch" ? "epoch" : "step";
}

const toInteger = (digits: string): number => Number(digits.replaceAll(/\D/g, ""));
