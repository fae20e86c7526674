/** Estimates how many tokens the rows have. Their tokenizer is known only once a model is chosen, and runs only in the pod. */
import { hashOf } from "./hash.ts";
import type { TextRow } from "./rows.ts";

/** On English prose and on code, the default models' tokenizers give within a tenth of this count. */
const TOKEN =
  /[a-z]{1,9}|\d{1,2}|[\p{sc=Han}\p{sc=Hiragana}\p{sc=Katakana}\p{sc=Hangul}]|[\p{L}\p{M}]{1,3}|\S/giu;
/** What a tokenizer adds to a text, and a chat template to each message. */
export const ADDED_TOKENS = { text: 2, message: 5 } as const;
const MAX_SAMPLES = 4_000;

export const countTokens = (text: string): number => text.match(TOKEN)?.length ?? 0;

/** Returns the place in the text at which the token with this index begins. */
export function offsetOfToken(text: string, index: number): number {
  if (index <= 0) return 0;
  let count = 0;
  for (const token of text.matchAll(TOKEN)) if (count++ === index) return token.index;
  return text.length;
}

export const tokensOf = (row: TextRow): number =>
  "text" in row
    ? countTokens(row.text) + ADDED_TOKENS.text
    : row.messages.reduce((sum, { content }) => sum + countTokens(content) + ADDED_TOKENS.message, 0);

/** Takes a data set's `tokenPercentiles`, and returns the percentage of its rows that exceed a limit, rounded up. */
export const percentOver = (percentiles: readonly number[], limit: number): number =>
  percentiles.filter((tokens) => tokens > limit).length;

export class LengthSample {
  #seen: { readonly draw: number; readonly tokens: number }[] = [];
  #rows = 0;
  #stride = 1;

  add(row: TextRow): void {
    // A hash of the row's number, so that no pattern in the file's order matters.
    const draw = hashOf(String(this.#rows++));
    if (draw % this.#stride !== 0 || this.#seen.push({ draw, tokens: tokensOf(row) }) <= MAX_SAMPLES) return;
    this.#stride *= 2;
    this.#seen = this.#seen.filter((one) => one.draw % this.#stride === 0);
  }

  /** The 1st to the 100th, or none if there are no texts. */
  percentiles(): number[] {
    const sorted = this.#seen.map(({ tokens }) => tokens).sort((one, other) => one - other);
    return Array.from(
      { length: sorted.length && 100 },
      (_, at) => sorted[Math.ceil(((at + 1) * sorted.length) / 100) - 1] as number,
    );
  }
}
