/** Names what predict.py adds to each row. The keys are those of `added_values` in predictions.py. */
import { DekuperError } from "@dekuper/protocol";
import { quoted } from "../dataset/problems.ts";
import { foldName } from "../dataset/roles.ts";
import { isClassifier, type TunedRun } from "./tuned-run.ts";

const DEFAULT_RUNNERS_UP = 1;
const MAX_RUNNERS_UP = 5_000;
/** The JSONL file has the probabilities of at least this many labels. */
const RANKED_LABELS = 10;

export interface AddedColumns {
  /** Each key's name in the user's file, in order. */
  readonly csvColumns: Readonly<Record<string, string>>;
  readonly jsonlKeys: Readonly<Record<string, string>>;
  readonly rankedLabels: number;
}

/** Returns how many labels get columns after the likeliest. Throws `USAGE`. */
export function runnersUpOf({ labels }: TunedRun, typed: string | number = DEFAULT_RUNNERS_UP): number {
  const count = /^\d+$/.test(String(typed)) ? Number(typed) : Number.POSITIVE_INFINITY;
  if (count <= MAX_RUNNERS_UP) return labels.length > 0 ? Math.min(count, labels.length - 1) : count;
  throw new DekuperError(
    "USAGE",
    `The number of runners-up must be a whole number from 0 to ${MAX_RUNNERS_UP}, not ${quoted(String(typed))}.`,
    { details: { field: "runnersUp" } },
  );
}

/** No new name is one of `columns`, in any spelling. */
export function addedColumnsOf(
  tuned: TunedRun,
  columns: readonly string[],
  { runnersUp, isScored }: { readonly runnersUp: number; readonly isScored: boolean },
): AddedColumns {
  const ranks = Array.from({ length: runnersUp }, (_, at) =>
    at === 0 ? "runner_up" : `runner_up_${at + 1}`,
  );
  const namesFor = (alternatives: readonly string[]): Record<string, string> => {
    const keys = [
      "prediction",
      ...(isClassifier(tuned) ? ["confidence", ...alternatives] : []),
      ...(isScored ? ["correct"] : []),
      ...(tuned.kind === "labelled-images" ? [] : ["cut"]),
    ];
    const taken = new Set(columns.map(foldName));
    const freeName = (key: string): string => {
      let name = key;
      for (let count = 2; taken.has(foldName(name)); count++) name = `${key}_${count}`;
      taken.add(foldName(name));
      return name;
    };
    return Object.fromEntries(keys.map((key) => [key, freeName(key)]));
  };
  return {
    csvColumns: namesFor(ranks.flatMap((name) => [name, `${name}_confidence`])),
    jsonlKeys: namesFor(["scores"]),
    rankedLabels: Math.max(RANKED_LABELS, runnersUp + 1),
  };
}
