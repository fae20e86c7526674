import { formatTime } from "../../output/format.ts";
import type { Column } from "../../output/table.ts";
import type { Endorsed } from "./lookup.ts";

const MAX_CELL_CHARACTERS = 14;

export const formatDay = (seconds: number): string => formatTime(seconds).split(" ")[0] ?? "";

/** A table has this column only if the user has endorsers. */
export const endorserColumn = (rows: readonly Endorsed[]): Column[] =>
  rows.some(({ endorsedBy }) => endorsedBy !== undefined) ? [{ title: "ENDORSER" }] : [];

export function endorserCell({ endorsedBy }: Endorsed): string[] {
  if (endorsedBy === undefined) return [];
  if (endorsedBy === null) return ["unknown"];
  const [first, ...others] = endorsedBy;
  const name = [...(first?.name ?? "-")];
  const shown = name.length > MAX_CELL_CHARACTERS ? [...name.slice(0, MAX_CELL_CHARACTERS - 1), "…"] : name;
  return [shown.join("") + (others.length > 0 ? ` +${others.length}` : "")];
}

export function endorserField({ endorsedBy }: Endorsed): [string, string | undefined] {
  const terms = endorsedBy?.map(({ name, expiresAt }) => `by ${name} until ${formatDay(expiresAt)}`);
  return [
    "endorsed",
    endorsedBy === null ? "unknown" : terms && (terms.join("; ") || "by none of your endorsers"),
  ];
}
