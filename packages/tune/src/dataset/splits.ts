/**
 * Honours the user's own division into training and test rows, and otherwise leaves it to `HoldOut`. Validation rows are
 * held out if there are no test rows. Otherwise they join the training rows, from which a recipe takes its own.
 */
import { copyOf, HoldOut } from "./hold-out.ts";

export type Split = "train" | "test" | "validation";

const SPLIT_WORD =
  /^(?:(?<train>train(?:ing)?)|(?<test>test(?:ing)?)|val(?:id(?:ation)?)?|dev|eval(?:uation)?)(?:set)?$/i;
/** In characters. Only the end of the data shows whether it has rows of the other splits. */
const MAX_WAITING_LENGTH = 32 * 2 ** 20;
/** Bounds the count of training rows that are test rows too, and the record of what a model was trained on. */
const MAX_KEYS = 1_000_000;

export function splitNamed(word: string): Split | undefined {
  const groups = SPLIT_WORD.exec(word.trim())?.groups;
  return groups && (groups.train ? "train" : groups.test ? "test" : "validation");
}

/** Finds the split in a path such as `data/train-00000.parquet`. The file's own name counts most. */
export const splitOfPath = (path: string): Split | undefined =>
  path
    .split(/[^a-z]+/i)
    .map(splitNamed)
    .findLast(Boolean);

export interface KeyedRow {
  readonly key: number;
  readonly json: string;
  readonly label: string;
}

export interface Division {
  /** Which of the user's splits is held out, if any. */
  readonly own: Split | undefined;
  readonly distinctHeldOut: number;
  /** The training rows whose input is held out too. They are written before that is known, so the recipe leaves them out. */
  readonly overlap: number;
  /** The user's test rows that an earlier model was trained on, and that are therefore left out. */
  readonly spoiledTestRows: number;
  /** The inputs that this model and the earlier ones are trained on. */
  readonly trainedKeys: ReadonlySet<number>;
  readonly validationRowsTrained: number;
  /** Labels that only held-out rows have. */
  readonly untrainedLabels: readonly string[];
  /** The number of rows of each label. Rows without one count as "". */
  readonly counts: ReadonlyMap<string, number>;
}

export class Splitter {
  readonly #earlierKeys: ReadonlySet<number>;
  readonly #holdOut: HoldOut;
  readonly #trainingKeys: number[] = [];
  readonly #testKeys = new Set<number>();
  readonly #testCounts = new Map<string, number>();
  readonly #test: string[] = [];
  #waiting: KeyedRow[] = [];
  #waitingLength = 0;
  #own: Split | undefined;
  #trainingRows = 0;
  #validationRowsTrained = 0;
  #spoiledTestRows = 0;

  /** `earlierKeys` are the inputs that the model has been trained on already. None of them is held out. */
  constructor(earlierKeys: ReadonlySet<number>) {
    this.#earlierKeys = earlierKeys;
    this.#holdOut = new HoldOut(earlierKeys);
  }

  add(row: KeyedRow, split: Split = "train"): void {
    if (split === "test" && this.#own === "validation") this.#validationRowsTrained += this.#trainOnWaiting();
    if (split === "train" || (split === "validation" && this.#own === "test")) {
      if (split === "validation") this.#validationRowsTrained++;
      this.#train(row);
      return;
    }
    this.#own = split;
    this.#waiting.push({ ...row, label: copyOf(row.label) });
    this.#waitingLength += row.json.length;
    if (this.#waitingLength > MAX_WAITING_LENGTH) this.#holdOutWaiting();
  }

  /** Both return the rows that have been assigned since the last call. */
  takeTraining(): string[] {
    return this.#holdOut.takeTraining();
  }

  takeTest(): string[] {
    return this.#test.splice(0);
  }

  /** `isMarkedByColumn`: nothing but a column has named the splits. */
  finish(isMarkedByColumn: boolean): Division {
    // A file that is all of one split divides nothing.
    if (isMarkedByColumn && this.#trainingRows === 0 && this.#testKeys.size === 0) this.#trainOnWaiting();
    this.#holdOutWaiting();
    const counts = new Map(this.#holdOut.counts);
    const untrainedLabels = [...this.#testCounts.keys()].filter((label) => !counts.has(label));
    for (const [label, rows] of this.#testCounts) counts.set(label, (counts.get(label) ?? 0) + rows);
    const isOwn = this.#testKeys.size > 0;
    if (isOwn) this.#holdOut.releaseAll();
    const drawn = this.#holdOut.finish(this.#trainingRows);
    const groups = [...drawn.values()];
    // The first test rows become the samples, so copies go to the end.
    this.#test.push(
      ...groups.flatMap((rows) => rows.slice(0, 1)),
      ...groups.flatMap((rows) => rows.slice(1)),
    );
    const heldOut = isOwn ? this.#testKeys : drawn;
    const trained = this.#trainingKeys.filter((key) => !heldOut.has(key));
    return {
      own: isOwn ? this.#own : undefined,
      distinctHeldOut: heldOut.size,
      overlap: isOwn ? this.#trainingKeys.length - trained.length : 0,
      spoiledTestRows: this.#spoiledTestRows,
      trainedKeys: new Set([...trained, ...this.#earlierKeys].slice(0, MAX_KEYS)),
      validationRowsTrained: this.#validationRowsTrained,
      untrainedLabels,
      counts,
    };
  }

  #train({ key, json, label }: KeyedRow): void {
    if (this.#trainingRows++ < MAX_KEYS) this.#trainingKeys.push(key);
    this.#holdOut.add(key, json, label);
  }

  #takeWaiting(): KeyedRow[] {
    const rows = this.#waiting;
    [this.#waiting, this.#waitingLength] = [[], 0];
    return rows;
  }

  #trainOnWaiting(): number {
    const rows = this.#takeWaiting();
    for (const row of rows) this.#train(row);
    return rows.length;
  }

  #holdOutWaiting(): void {
    // Test files are often sorted by label, and the first rows become the samples.
    for (const { key, json, label } of this.#takeWaiting().sort((one, other) => one.key - other.key)) {
      if (this.#earlierKeys.has(key)) {
        this.#spoiledTestRows++;
        continue;
      }
      if (this.#testKeys.size < MAX_KEYS) this.#testKeys.add(key);
      this.#testCounts.set(label, (this.#testCounts.get(label) ?? 0) + 1);
      this.#test.push(json);
    }
  }
}
