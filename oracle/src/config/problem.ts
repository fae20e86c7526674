import type { z } from "zod";

/** The first validation error in a configuration. */
export interface ConfigProblem {
  /** The setting's path, such as `gas.maxFeePerGas`, or `(whole file)` if the file is not a mapping. */
  readonly key: string;
  /** The value as shortened JSON. Hidden if it is secret or its key is unknown. */
  readonly got: string;
  readonly expected: string;
}

type Issue = z.core.$ZodIssue;

/** The value of `ConfigProblem.expected` for an unknown key. */
export const NO_SUCH_KEY = "no such key";
const MAX_SHOWN = 200;

/** Converts the first zod issue into the offending key, its value and what was expected. */
export function configProblem(
  issues: readonly Issue[],
  content: unknown,
  isSecret: (key: string) => boolean,
): ConfigProblem {
  const [first] = issues;
  if (first === undefined) return { key: "(whole file)", got: shown(content), expected: "something else" };
  const { path, expected } = deepest(first);
  if (first.code === "unrecognized_keys") {
    const key = [...path, first.keys[0]].join(".");
    return { key, got: "a value", expected: NO_SUCH_KEY };
  }
  const key = path.join(".");
  if (key === "") return { key: "(whole file)", got: shown(content), expected };
  return { key, got: isSecret(key) ? "[secret]" : shown(valueAt(content, path)), expected };
}

/** For a union, returns the error of the alternative that matched best, or else lists all alternatives. */
function deepest(issue: Issue): { path: PropertyKey[]; expected: string } {
  if (issue.code !== "invalid_union") return { path: issue.path, expected: plain(issue.message) };
  const inner = issue.errors.flatMap((branch) => branch.slice(0, 1).map(deepest));
  const furthest = inner.toSorted((left, right) => right.path.length - left.path.length)[0];
  if (furthest !== undefined && furthest.path.length > 0)
    return { path: [...issue.path, ...furthest.path], expected: furthest.expected };
  return { path: issue.path, expected: [...new Set(inner.map(({ expected }) => expected))].join(" or ") };
}

/** Shortens zod's message, such as `Invalid input: expected string, received number`, to the expectation. */
function plain(message: string): string {
  return message
    .replace(/^[A-Z][a-z ]+: /, "")
    .replace(/^expected /, "")
    .replace(/, received .*$/, "");
}

function valueAt(content: unknown, path: readonly PropertyKey[]): unknown {
  return path.reduce<unknown>(
    (value, key) =>
      typeof value === "object" && value !== null ? (value as Record<PropertyKey, unknown>)[key] : undefined,
    content,
  );
}

function shown(value: unknown): string {
  if (value === undefined) return "nothing";
  const text = JSON.stringify(value) ?? String(value);
  return text.length > MAX_SHOWN ? `${text.slice(0, MAX_SHOWN)}...` : text;
}
