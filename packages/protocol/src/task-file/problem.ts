import { DekuperError } from "../base/errors.ts";

/** One mistake in a task file. */
export interface TaskFileProblem {
  /** Line number, from 1. */
  readonly line: number;
  /** The field's path, such as `resources.memory`. */
  readonly field: string;
  /** The value as written in the file. */
  readonly got: string;
  readonly expected: string;
}

/** Maximum number of problems in one error. */
const MAX_SHOWN_PROBLEMS = 5;
const problemsOfError = new WeakMap<Error, readonly TaskFileProblem[]>();

/** Creates a `TASK_FILE_INVALID` error whose message has one line per problem. */
export function invalidTaskFileError(
  fileName: string,
  problems: readonly TaskFileProblem[],
  hint?: string,
): DekuperError {
  const sorted = problems.toSorted((one, other) => one.line - other.line);
  const [first] = sorted;
  const lines = sorted.slice(0, MAX_SHOWN_PROBLEMS).map(({ line, field, got, expected }) => {
    const what = expected === "" ? got : `got ${got}, expected ${expected}`;
    return `${fileName}:${line}: ${field === "" ? "" : `${field}: `}${what}`;
  });
  const error = new DekuperError("TASK_FILE_INVALID", lines.join("\n"), {
    details: { ...first },
    ...(hint === undefined ? {} : { hint }),
  });
  problemsOfError.set(error, sorted);
  return error;
}

/** Returns all the problems behind a `parseTaskFile` error. The error's own `details` hold only the first. */
export const taskFileProblemsOf = (error: Error): readonly TaskFileProblem[] | undefined =>
  problemsOfError.get(error);

/** Shortens a text to the beginning of its first line. */
export function truncateToFirstLine(text: string): string {
  const [line = ""] = text.split("\n");
  return line.length > 60 || line !== text ? `${line.slice(0, 57)}...` : line;
}
