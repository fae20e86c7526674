/** Finds labels that would teach the wrong thing: two spellings of one label, two labels for one input, and marks for no label. */
import { copyOf } from "./hold-out.ts";
import { foldLabel, type LabelCount, type LabelPlaces, listLabels } from "./labels.ts";
import { type BadRow, counted, describePlace, quoted } from "./problems.ts";
import type { Question } from "./questions.ts";

/** Up to this share of the rows, a doubt is only a warning. Most real data has a few such rows. */
const MAX_SHARE = 0.01;
const MAX_INPUTS = 50_000;
const LISTED_CONFLICTS = 3;
/** What databases and programs export for a missing value. "NA" and "none" are too often real labels. */
const MISSING_VALUE = /^([<([]?(null|NULL|Null|nan|NaN|undefined)[>)\]]?|N\/A|n\/a|<NA>|None|\\N)$/;

interface Vote {
  readonly label: string;
  readonly at: BadRow["at"];
  rows: number;
}

const sumOf = (counts: readonly { readonly rows: number }[]): number =>
  counts.reduce((sum, { rows }) => sum + rows, 0);

const describeVote = ({ label, at }: Vote): string => `${quoted(label)} in ${describePlace(at)}`;

export class LabelDoubts {
  readonly #earlier: readonly string[];
  /** The first spelling of each label, by its folded form and by each spelling. */
  readonly #byFold = new Map<string, string>();
  readonly #bySpelling = new Map<string, string>();
  /** The labels of the inputs whose key is a multiple of the stride. */
  readonly #votes = new Map<number, Vote[]>();
  #stride = 1;

  /** `earlier` has the labels that the model knows already, whose spellings come first. */
  constructor(earlier: readonly string[]) {
    this.#earlier = earlier;
    for (const label of earlier) this.usual(label);
  }

  /** Returns the first spelling of a label. */
  usual(label: string): string {
    const known = this.#bySpelling.get(label);
    if (known !== undefined) return known;
    const own = copyOf(label);
    const first = this.#byFold.get(foldLabel(own)) ?? own;
    this.#byFold.set(foldLabel(own), first);
    this.#bySpelling.set(own, first);
    return first;
  }

  add(key: number, spelling: string, at: BadRow["at"]): void {
    if (key % this.#stride !== 0) return;
    const label = this.usual(spelling);
    const votes = this.#votes.get(key) ?? [];
    const vote = votes.find((one) => one.label === label);
    if (vote) vote.rows++;
    else this.#votes.set(key, [...votes, { label, at, rows: 1 }]);
    if (this.#votes.size <= MAX_INPUTS) return;
    this.#stride *= 2;
    for (const own of this.#votes.keys()) if (own % this.#stride !== 0) this.#votes.delete(own);
  }

  /** `labels` has the commonest first. `column` has them, if a condition on it can leave rows out. */
  finish(
    labels: readonly LabelCount[],
    places: LabelPlaces,
    column: string | undefined,
  ): { questions: Question[]; warnings: string[] } {
    const found = [
      this.#missing(labels, places, column),
      this.#similar(labels, places),
      this.#conflicting(),
    ].filter(({ share }) => share > 0);
    return {
      questions: found.flatMap(({ share, ...question }) =>
        share > MAX_SHARE ? { ...question, columns: [], isBlocking: false } : [],
      ),
      warnings: found.flatMap(({ share, message }) => (share > MAX_SHARE ? [] : message)),
    };
  }

  /** A label that the earlier model has is one on purpose. */
  #missing(labels: readonly LabelCount[], places: LabelPlaces, column: string | undefined) {
    const marks = labels.filter(({ label }) => MISSING_VALUE.test(label) && !this.#earlier.includes(label));
    const names = marks.map(({ label }) => label);
    // A condition names one value, in any letter case.
    const isOneValue = new Set(names.map((name) => name.toLowerCase())).size === 1;
    return {
      about: "missing-labels",
      share: sumOf(marks) / sumOf(labels),
      message: `In ${counted(sumOf(marks), "row")}, the label seems to mark a missing value, but would be learned like any other: ${listLabels(names, places)}.`,
      ...(column && isOneValue && { remedy: { where: `${column}!=${names[0]}` } }),
    } as const;
  }

  #similar(labels: readonly LabelCount[], places: LabelPlaces) {
    const groups = [...Map.groupBy(labels, ({ label }) => this.usual(label))].flatMap(
      ([first, spellings]) => {
        const right = this.#earlier.includes(first) ? first : (spellings[0] as LabelCount).label;
        const others = spellings.filter(({ label }) => label !== right);
        return others.length > 0
          ? { names: [right, ...others.map(({ label }) => label)], rows: sumOf(others) }
          : [];
      },
    );
    const names = groups.flatMap((group) => group.names);
    return {
      about: "similar-labels",
      share: sumOf(groups) / sumOf(labels),
      message: `These labels look alike, but count as different ones: ${listLabels(names, places)}.`,
      remedy: { mergesLabels: true },
    } as const;
  }

  /** Counts the rows that even the best model gets wrong: those that disagree with most rows of their input. */
  #conflicting() {
    const inputs = [...this.#votes.values()];
    const conflicts = inputs.filter((votes) => votes.length > 1);
    const outvoted = sumOf(
      conflicts.flatMap((votes) => votes.toSorted((one, other) => other.rows - one.rows).slice(1)),
    );
    const examples = conflicts
      .slice(0, LISTED_CONFLICTS)
      .map((votes) => votes.slice(0, 2).map(describeVote).join(" and "));
    const rows = `${this.#stride > 1 ? "About " : ""}${counted(outvoted * this.#stride, "row")}`;
    return {
      about: "conflicting-labels",
      share: outvoted / sumOf(inputs.flat()),
      message: `${rows} ${rows === "1 row" ? "has" : "have"} another label than a row with the same input, so no model can get both right: ${examples.join("; ")}.`,
    } as const;
  }
}
