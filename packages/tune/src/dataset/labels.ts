/** Finds what is suspicious about a classifier's labels. */
import { DekuperError, msg, onCommandLine } from "@dekuper/protocol";
import { isNumber } from "./column-content.ts";
import { type BadRow, dataError, describePlace, quoted } from "./problems.ts";

export const FEW_ROWS_OF_A_LABEL = 5;
const LISTED_LABELS = 12;
const MAX_SCORES = 10;

export interface LabelCount {
  readonly label: string;
  readonly rows: number;
}

export const tooManyLabelsError = (labels: string): DekuperError =>
  dataError(
    "labels",
    `The data has ${labels}, too many for a classifier.`,
    msg`${onCommandLine("Choose another column with --label. For free answers, use --prompt and --answer.")}`,
  );

export const severalLabelsError = (evidence: string): DekuperError =>
  new DekuperError("DATA_INVALID", `${evidence}. Several labels for one row are not supported.`, {
    details: { fault: "unsupported", task: "several-labels" },
    hint: msg`Keep one label in each row${onCommandLine(", or make each combination a label of its own with --combine-labels")}.`,
  });

/** Objects to labels such as "4,27", whose parts are labels too, or occur in other combinations. */
export function combinedLabelsError(labels: readonly string[]): DekuperError | undefined {
  const isLabel = new Set(labels);
  for (const separator of [/[,;|]/, /[\s#+/]/]) {
    const partsOf = (label: string): string[] =>
      label.split(separator).flatMap((part) => part.replace(/^[\s[("']+|[\s\])"']+$/g, "") || []);
    const uses = Map.groupBy(labels.flatMap(partsOf), (part) => part);
    // Names of one label often share words, so only punctuation counts as a separator by itself.
    const isKnown = (part: string): boolean =>
      separator.test(",") ? (uses.get(part)?.length ?? 0) > 1 : isLabel.has(part);
    const combined = labels.filter((label) => partsOf(label).length > 1 && partsOf(label).every(isKnown));
    if (combined.length > 1)
      return severalLabelsError(
        `${combined.length} labels, such as ${quoted(combined[0] ?? "")}, combine other labels`,
      );
  }
  return undefined;
}

/** Labels that give the same text here look alike. */
export const foldLabel = (label: string): string =>
  label
    .normalize("NFKC")
    .toLowerCase()
    .replace(/[\s\p{Cf}]|(?<=\d)\.0+$/gu, "");

/** Each label's first places, up to `FEW_ROWS_OF_A_LABEL`. */
export type LabelPlaces = ReadonlyMap<string, readonly BadRow["at"][]>;

/** Names all places of a rare label, and the first of any other. */
function describePlaces(places: readonly BadRow["at"][]): string {
  const [first] = places;
  if (first === undefined) return "the earlier model's";
  return places.length >= FEW_ROWS_OF_A_LABEL
    ? `first in ${describePlace(first)}`
    : places.map(describePlace).join(", ");
}

export const listLabels = (names: readonly string[], places: LabelPlaces): string =>
  names
    .slice(0, LISTED_LABELS)
    .map((name) => `${quoted(name)} (${describePlaces(places.get(name) ?? [])})`)
    .join(", ") + (names.length > LISTED_LABELS ? ` and ${names.length - LISTED_LABELS} more` : "");

/** Returns the earlier model's labels if the data has the same task, which shares most labels of the shorter list. */
export function continuedLabels(
  labels: readonly LabelCount[],
  earlier: readonly string[],
): readonly string[] {
  const own = new Set(labels.map(({ label }) => foldLabel(label)));
  const shared = earlier.filter((label) => own.has(foldLabel(label))).length;
  return 2 * shared >= Math.min(own.size, earlier.length) && shared > 0 ? earlier : [];
}

export function labelWarnings(labels: readonly LabelCount[], places: LabelPlaces): string[] {
  // A rare spelling of a common label is reported as such.
  const rare = [...Map.groupBy(labels, ({ label }) => foldLabel(label)).values()].flatMap((spellings) =>
    spellings.every(({ rows }) => rows < FEW_ROWS_OF_A_LABEL) ? spellings.map(({ label }) => label) : [],
  );
  const scores = labels.map(({ label }) => label).filter(isNumber);
  return [
    rare.length > 0
      ? `Labels with fewer than ${FEW_ROWS_OF_A_LABEL} rows can hardly be learned: ${listLabels(rare, places)}. Correct any that are mistakes.`
      : [],
    scores.length > MAX_SCORES &&
    scores.length === labels.length &&
    scores.some((label) => /\.\d*[1-9]/.test(label))
      ? `The labels look like scores. A classifier treats them as ${labels.length} unrelated classes, because regression is not supported.`
      : [],
  ].flat();
}
