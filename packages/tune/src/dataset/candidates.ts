/** Where a file is ambiguous, the reader's error lists the candidates with their values, as text and as data. */
import type { DekuperError } from "@dekuper/protocol";
import { excerpt } from "./problems.ts";

const LISTED_CANDIDATES = 12;
/** What a hint has left of 80 columns. */
const LINE_LENGTH = 70;

export interface Candidate {
  /** The answer that chooses it. */
  readonly name: string;
  /** A column's first values, a sheet's first row, or folders' names in an encoding. */
  readonly values: readonly string[];
  /** The role that a column's values fit. */
  readonly suits?: "text" | "label";
}

export interface Choices {
  readonly columns?: readonly Candidate[] | undefined;
  readonly sheets?: readonly Candidate[] | undefined;
  readonly encodings?: readonly Candidate[] | undefined;
}

/** An error's details hold only plain values. */
export const choiceDetails = (choices: Choices): { choices: string } => ({
  choices: JSON.stringify(choices),
});

export const choicesIn = ({ details }: Pick<DekuperError, "details">): Choices =>
  JSON.parse(String(details.choices ?? "{}"));

export const candidateOf = (name: string, values: readonly string[]): Candidate => ({
  name,
  values: [...new Set(values.map((value) => excerpt(value.trim(), 60)))].filter(Boolean).slice(0, 5),
});

/** Gives each candidate a line. `spell` writes its name. */
export function describeCandidates(
  candidates: readonly Candidate[],
  spell: (name: string) => string = excerpt,
): string {
  const lines = candidates
    .slice(0, LISTED_CANDIDATES)
    .map(({ name, values }) => `${spell(name)}: ${values.map((value) => `"${value}"`).join(", ")}`)
    .map((line) => excerpt(line, Math.max(LINE_LENGTH, line.indexOf(': "') + 20)));
  const more = candidates.length - lines.length;
  return [...lines, ...(more > 0 ? [`and ${more} more`] : [])].map((line) => `  ${line}`).join("\n");
}
