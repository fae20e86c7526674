/** Judges what a column holds by its values, so that no decision rests on a list of names. */
import { cellText, isEmpty, isNested } from "./fields.ts";

export type Content =
  | "empty"
  /** One short value. */
  | "constant"
  /** A few values that repeat. */
  | "category"
  | "number"
  /** Ids, dates, paths and addresses. */
  | "code"
  | "words";

export interface ColumnContent {
  readonly content: Content;
  readonly distinct: ReadonlySet<string>;
  readonly isNumeric: boolean;
  /** How many values are not empty. */
  readonly count: number;
  /** The average, in characters. */
  readonly length: number;
}

/** A longer value is a text even if it repeats. */
const MAX_CATEGORY_LENGTH = 60;
const UNSPACED_SCRIPT =
  /[\p{sc=Han}\p{sc=Hiragana}\p{sc=Katakana}\p{sc=Thai}\p{sc=Khmer}\p{sc=Lao}\p{sc=Myanmar}]/u;

export const isNumber = (text: string): boolean => /^[-+]?(\d+[.,]?\d*|\.\d+)(e[-+]?\d+)?%?$/i.test(text);

/** Whether a text has more letters in plain words than characters in anything else. */
function hasWords(text: string): boolean {
  if (UNSPACED_SCRIPT.test(text)) return true;
  const tokens = text.slice(0, 400).split(/\s+/);
  const words = tokens.filter((token) => /^\p{P}*[\p{L}\p{M}'’-]+\p{P}*$/u.test(token));
  return words.length > 4 || words.join("").length > tokens.join("").length / 2;
}

/** Only the texts in a list or an object say what it is about. */
function textsIn(value: unknown): string {
  if (value instanceof Uint8Array) return "binary data";
  return isNested(value) ? Object.values(value).slice(0, 20).map(textsIn).join(" ") : cellText(value);
}

export function contentOf(values: readonly unknown[]): ColumnContent {
  const texts = values.flatMap((value) => (isEmpty(value) ? [] : textsIn(value).trim() || []));
  const distinct = new Set(texts);
  const shareOf = (test: (text: string) => boolean): number => texts.filter(test).length / texts.length;
  const length = texts.reduce((sum, text) => sum + text.length, 0) / (texts.length || 1);
  const isNumeric = shareOf(isNumber) >= 0.9;
  const classify = (): Content => {
    if (texts.length === 0) return "empty";
    if (length <= MAX_CATEGORY_LENGTH && texts.length > 1) {
      if (distinct.size === 1) return "constant";
      if (distinct.size <= texts.length / 3) return "category";
    }
    if (isNumeric) return "number";
    return shareOf(hasWords) >= 0.5 ? "words" : "code";
  };
  return { content: classify(), distinct, isNumeric, count: texts.length, length };
}

/** Returns the columns that look like a label and like a text, the likeliest first. */
export function candidatesAmong(contents: ReadonlyMap<string, ColumnContent>): {
  readonly labels: string[];
  readonly texts: string[];
} {
  const having = (wanted: Content) => [...contents].filter(([, { content }]) => content === wanted);
  // The first rows of a sorted file all have one label.
  const labels = [...having("category"), ...having("constant")];
  // A column that few rows fill is not the main text, however long its values are.
  const amountOf = ({ count, length }: ColumnContent): number => count * length;
  const texts = having("words").sort(([, one], [, other]) => amountOf(other) - amountOf(one));
  return { labels: labels.map(([name]) => name), texts: texts.map(([name]) => name) };
}
