/**
 * Finds the losses in a training log, for charts, for the ranking of sweeps and for the verdict on a run. A task controls its
 * log, so lines are cut short and every repetition in a pattern is bounded.
 */

import { parsePythonNumber } from "./curves.ts";
import { lossRoleOf } from "./metric-names.ts";

export interface LoggedLoss {
  /** In lower case. It begins with what the line says about the loss, as in `val_loss` or `best_loss`. */
  readonly name: string;
  readonly value: number;
}

export const FLOAT_PATTERN = String.raw`\d+\.\d+(?:e[-+]?\d+)?|\d+e[-+]?\d+|(?:nan|inf(?:inity)?)\b`;
/** Only this many characters of each log line are searched. */
export const MAX_LINE_LENGTH = 1_000;

/** Matches `loss 0.5`, `'model_loss': nan`, `| loss | 0.5 |`, `loss total : 0.5` and `loss at step 7: 0.5`. */
const lossPattern = (value: string): RegExp =>
  new RegExp(
    String.raw`(?<![\w/.-])([\w/.-]{0,40}?loss(?:[a-z_/][\w/]{0,39})?)` +
      String.raw`(?: (?:at|after|for) [a-z]{0,9} ?\d{1,12}(?: [a-z]{1,10})?(?=:)| ([a-z]{1,12})(?= ?[:=]))?` +
      String.raw`['"]?(?: {0,40}[:=|])? {0,40}['"[]?(?:tensor\()?(-?(?:${value}))`,
    "g",
  );
const LOSS_PATTERN = lossPattern(FLOAT_PATTERN);
const LOSS_OR_ZERO_PATTERN = lossPattern(String.raw`${FLOAT_PATTERN}|(?<!\w)0(?![\w.])`);
/** Hugging Face Trainer filters out NaN losses and prints 0, so only the gradient norm reveals them. */
const NON_FINITE_GRAD_NORM_PATTERN = /grad_norm['"]? ?[:=] ?['"]?(nan|inf)/;

const SPLIT = "(train|val|eval|test|dev)(?:ing|id|idation|idating|uation|uating)?";
const SPLIT_BEFORE_PATTERN = new RegExp(String.raw`(?<![\w/.-])${SPLIT} $`);
const SPLIT_PREFIX_PATTERN = new RegExp(`^${SPLIT}[_/]`);
/** Matches a word that heads the rest of its line, as in `Test: [10/30]`, but not one of a single value, as in `test acc 0.9`. */
const HEADING_PATTERN = new RegExp(
  String.raw`(?<![\w/.=-])(?:${SPLIT}|(best|lowest))(?![\w/.-])(?!(?! \S{0,40}loss)(?: [a-z@\d]{1,20})?['"]? ?[:=]? ?-?\d{1,9}\.\d)`,
  "g",
);
const WORD_BEFORE_PATTERN = /(?<![\w/.-])([a-z]{1,20}) $/;
const TABLE_HEADER_PATTERN = /^ *(?:[a-z][\w/]{0,39} {1,40}){2,30}[a-z][\w/]{0,39} *$/;
const FLOAT_CELL_PATTERN = new RegExp(`^-?(?:${FLOAT_PATTERN})$`);

/** Reads one log, line by line. */
export class LossParser {
  /** The columns of the latest table that has a loss, as Ultralytics and fastai print one. */
  #columns: readonly string[] = [];

  /** Returns the losses in the next line, which must be free of ANSI colour codes. */
  read(whole: string): LoggedLoss[] {
    const line = whole.slice(0, MAX_LINE_LENGTH).toLowerCase();
    if (!line.includes("loss")) return this.#lossesInRow(line);
    const found = lossesInLine(line);
    if (found.length === 0 && /^ *(epoch|step|iter\w*) {2}/.test(line) && TABLE_HEADER_PATTERN.test(line))
      this.#columns = line.trim().split(/ +/);
    return found;
  }

  /** Tells whether a line may have a loss, which is cheaper than reading it. */
  mayHaveLoss(line: string): boolean {
    return this.#columns.length > 0 || /loss/i.test(line);
  }

  #lossesInRow(line: string): LoggedLoss[] {
    if (this.#columns.length === 0 || !/^ *\d/.test(line)) return [];
    const cells = line.trim().split(/ +/);
    const losses = this.#columns.flatMap((name, at) =>
      name.includes("loss") ? { name, cell: cells[at] ?? "" } : [],
    );
    // A row of another table has something else below the first loss.
    if (cells.length < this.#columns.length || !FLOAT_CELL_PATTERN.test(losses[0]?.cell ?? "")) return [];
    return losses.flatMap(({ name, cell }) => {
      const value = parsePythonNumber(cell);
      return value === undefined ? [] : { name, value };
    });
  }
}

function lossesInLine(line: string): LoggedLoss[] {
  const hasHiddenNan = NON_FINITE_GRAD_NORM_PATTERN.test(line);
  const matches = [...line.matchAll(hasHiddenNan ? LOSS_OR_ZERO_PATTERN : LOSS_PATTERN)];
  const headings = matches.length === 0 ? [] : [...line.matchAll(HEADING_PATTERN)];
  const found = matches.flatMap(({ 1: word = "", 2: suffix, 3: text, index }) => {
    const own = suffix === undefined ? word : `${word}_${suffix}`;
    if (own !== "loss" && lossRoleOf(own) === undefined) return [];
    const before = line.slice(Math.max(0, index - 24), index);
    const above = headings.filter((heading) => heading.index < index);
    const name = qualified(own, before, above);
    const value = parsePythonNumber(text) as number;
    const isHidden = hasHiddenNan && value === 0 && lossRoleOf(name) === "total";
    return { name, value: isHidden ? Number.NaN : value, label: WORD_BEFORE_PATTERN.exec(before)?.[1] };
  });
  // `Actor Loss` and `Critic Loss` are two metrics, whereas a lone `lm loss` is the loss.
  return found.map(({ name, value, label }) => {
    const isShared = label !== undefined && found.filter((other) => other.name === name).length > 1;
    return { name: isShared ? `${label}_${name}` : name, value };
  });
}

/** Puts the data split before a loss's name, and `best` if the line recalls an earlier value. */
function qualified(own: string, before: string, headings: readonly RegExpExecArray[]): string {
  const best = headings.some((heading) => heading[2] !== undefined) ? "best_" : "";
  if (SPLIT_PREFIX_PATTERN.test(own)) return best + own.replace("/", "_");
  const heading = headings.findLast(([, split]) => split !== undefined);
  const split =
    SPLIT_BEFORE_PATTERN.exec(before)?.[0] ?? (heading?.[1] === "train" ? undefined : heading?.[0]);
  return best + (split === undefined ? own : `${split.trim()}_${own}`);
}
