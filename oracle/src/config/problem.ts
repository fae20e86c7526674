import type { z } from "zod";

/** The first validation error in a configuration. */
export interface ConfigProblem {
  /** The setting's path, such as `gas.maxFeePerGas`, or `(whole file)` if the file is not a mapping. */
  readonly key: string;
  /** The value as shortened JSON. Hidden if it is secret or its key is unknown. */
  readonly got: string;
  readonly expected: string;
}

type ZodIssue = z.core.$ZodIssue;

/** The value of `ConfigProblem.expected` for an unknown key. */
export const NO_SUCH_KEY = "no such key";
const MAX_SHOWN_VALUE_LENGTH = 200;

/** Converts the first zod issue into the offending key, its value and what was expected. */
export function configProblem(
  issues: readonly ZodIssue[],
  content: unknown,
  isSecret: (key: string) => boolean,
): ConfigProblem {
  const [first] = issues;
  if (first === undefined)
    return { key: "(whole file)", got: formatValue(content), expected: "something else" };
  const { path, expected } = mostSpecificIssue(first);
  if (first.code === "unrecognized_keys") {
    const key = [...path, first.keys[0]].join(".");
    return { key, got: "a value", expected: NO_SUCH_KEY };
  }
  const key = path.join(".");
  if (key === "") return { key: "(whole file)", got: formatValue(content), expected };
  return { key, got: isSecret(key) ? "[secret]" : formatValue(valueAt(content, path)), expected };
}

/** For a union, returns the error of the alternative that matched best, or else lists all alternatives. */
function mostSpecificIssue(issue: ZodIssue): { path: PropertyKey[]; expected: string } {
  if (issue.code !== "invalid_union")
    return { path: issue.path, expected: extractExpectation(issue.message) };
  const inner = issue.errors.flatMap((branch) => branch.slice(0, 1).map(mostSpecificIssue));
  const furthest = inner.toSorted((left, right) => right.path.length - left.path.length)[0];
  if (furthest !== undefined && furthest.path.length > 0)
    return { path: [...issue.path, ...furthest.path], expected: furthest.expected };
  return { path: issue.path, expected: [...new Set(inner.map(({ expected }) => expected))].join(" or ") };
}

/** Shortens zod's message, such as `Invalid input: expected string, received number`, to the expectation. */
function extractExpectation(message: string): string {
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

function formatValue(value: unknown): string {
  if (value === undefined) return "nothing";
  const text = JSON.stringify(value) ?? String(value);
  return text.length > MAX_SHOWN_VALUE_LENGTH ? `${text.slice(0, MAX_SHOWN_VALUE_LENGTH)}...` : text;
}
