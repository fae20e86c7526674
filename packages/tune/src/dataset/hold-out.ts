/**
 * Divides rows into training and test rows, in one pass and bounded memory.
 *
 * Rows with the same input have the same key, a hash, and always end up on the same side. The groups with the lowest keys
 * wait here as candidates for the test. The limit on their keys only falls, so once a row has gone to training, so do all
 * its later copies.
 */
import { hashOf } from "./hash.ts";
import type { TextRow } from "./rows.ts";

const MAX_TEST_ROWS = 1_000;
const MAX_GROUPS = 4 * MAX_TEST_ROWS;
/** In characters. */
const MAX_WAITING_LENGTH = 32 * 2 ** 20;

interface Group {
  readonly rows: { readonly json: string; readonly label: string }[];
  length: number;
}

/** Hashes what the model is given, without regard to letter case and spacing. */
export function keyOf(row: TextRow): number {
  const input =
    "text" in row
      ? row.text
      : row.messages.map((turn) => (turn.role === "assistant" ? "" : turn.content)).join(" ");
  return hashOf(
    input
      .normalize("NFKC")
      .toLowerCase()
      .replace(/\s{2,}|[^\S ]/g, " ")
      .trim(),
  );
}

/** Spells keys as `trainedKeys` in `dataset.json`. */
export const formatKeys = (keys: Iterable<number>): string =>
  Array.from(keys, (key) => key.toString(36)).join(" ");

export const parseKeys = (text: string | undefined): Set<number> =>
  new Set(text?.split(" ").map((key) => Number.parseInt(key, 36)));

/** A tenth of the rows, but up to a fifth of a small file. */
const testSizeFor = (rows: number): number =>
  Math.ceil(Math.min(Math.max(rows / 10, Math.min(rows / 5, 50)), MAX_TEST_ROWS));

/** A substring would keep its whole chunk of the file in memory. */
export const copyOf = (text: string): string => [...text].join("");

export class HoldOut {
  /** The number of rows of each label. Rows without one count as "". */
  readonly counts: Map<string, number> = new Map();
  readonly #groups = new Map<number, Group>();
  /** Keys that a model has been trained on, and those with so many copies that they would crowd out all other candidates. */
  readonly #unfit: Set<number>;
  readonly #training: string[] = [];
  #limit = Number.POSITIVE_INFINITY;
  #length = 0;

  constructor(trainedKeys: Iterable<number>) {
    this.#unfit = new Set(trainedKeys);
  }

  add(key: number, json: string, label: string): void {
    const count = this.counts.get(label) ?? 0;
    this.counts.set(count === 0 ? copyOf(label) : label, count + 1);
    if (key >= this.#limit || this.#unfit.has(key)) {
      this.#training.push(json);
      return;
    }
    const group = this.#groups.get(key) ?? { rows: [], length: 0 };
    this.#groups.set(key, group);
    group.rows.push({ json, label: copyOf(label) });
    group.length += json.length;
    this.#length += json.length;
    if (group.rows.length > MAX_TEST_ROWS || group.length > MAX_WAITING_LENGTH / 4) {
      this.#unfit.add(key);
      this.#release(key, group);
    }
    if (this.#groups.size <= MAX_GROUPS && this.#length <= MAX_WAITING_LENGTH) return;
    for (const [highest, own] of this.#sorted()
      .slice(this.#groups.size / 2)
      .reverse()) {
      this.#limit = highest;
      this.#release(highest, own);
    }
  }

  /** Returns the rows that have become training rows since the last call. */
  takeTraining(): string[] {
    return this.#training.splice(0);
  }

  /** Returns the test rows by their keys. Each label gives about its share of them, and keeps a row for training. */
  finish(total: number): Map<number, string[]> {
    const size = testSizeFor(total);
    const taken = new Map<string, number>();
    const test = new Map<number, string[]>();
    const copies = [...this.#groups.values()]
      .map(({ rows }) => rows.length)
      .sort((one, other) => one - other);
    const median = copies[copies.length >> 1] ?? 1;
    let count = 0;
    for (const [key, group] of this.#sorted()) {
      const labels = [...Map.groupBy(group.rows, ({ label }) => label)];
      const fits = labels.every(([label, { length }]) => {
        const [all, before] = [this.counts.get(label) ?? 0, taken.get(label) ?? 0];
        return before < (all * size) / total && before + length <= all / 2;
      });
      // One input with many copies must not make up most of the score, unless all inputs have that many.
      const isTypical = group.rows.length <= Math.max(size / 4, 2 * median);
      if (!fits || !isTypical || count >= size) {
        this.#release(key, group);
        continue;
      }
      for (const [label, { length }] of labels) taken.set(label, (taken.get(label) ?? 0) + length);
      count += group.rows.length;
      test.set(
        key,
        group.rows.map(({ json }) => json),
      );
    }
    return test;
  }

  /** Makes all waiting rows training rows, because the user has test rows of their own. */
  releaseAll(): void {
    for (const [key, group] of this.#sorted()) this.#release(key, group);
  }

  #sorted(): [number, Group][] {
    return [...this.#groups].sort(([one], [other]) => one - other);
  }

  #release(key: number, { rows, length }: Group): void {
    this.#groups.delete(key);
    this.#length -= length;
    for (const { json } of rows) this.#training.push(json);
  }
}
