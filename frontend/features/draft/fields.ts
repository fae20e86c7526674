/** Divides a task file between the form's few controls and the task.yaml tab. Fields are named by their dotted paths. */

import { isDekuperError, taskFileProblemsOf, tryParseJson, withoutSubject } from "@dekuper/protocol";
import type { Draft } from "./draft.ts";
import { fieldOf, fieldPathsOf, isJsonEqual, listFieldOf, parseEnvField } from "./edit.ts";
import { withoutSecrets } from "./secrets.ts";

/** The task file fields that have a control. */
export const FORM_FIELDS: readonly string[] = ["command", "resources.gpu", "resources.duration", "budget"];

export const formatFieldValue = (value: unknown = ""): string =>
  typeof value === "object" ? JSON.stringify(value) : String(value);

/** Reads the text of a control. Validation is left to the task file parser. */
export function parseFieldText(path: string, text: string): unknown {
  if (text.trim() === "") return undefined;
  if (path === "command") return (text.startsWith('["') && tryParseJson(text)) || text;
  return /^[1-9]\d{0,8}$/.test(text) ? Number(text) : text.trim();
}

const MAX_SUMMARY_LENGTH = 40;

/** Describes each setting without a control in a few words, such as `workers: 2`. It skips what a recipe has generated. */
export function summarizeSettings(whole: Draft): string[] {
  const draft = withoutSecrets({ ...whole, texts: {}, files: [] });
  const paths = fieldPathsOf(draft).filter((path) => !FORM_FIELDS.includes(path));
  const generated = paths.map(
    (path) => draft.recipe && fieldOf({ ...draft, yaml: draft.recipe.generated ?? "" }, path),
  );
  return paths
    .filter((path, at) => !isJsonEqual(fieldOf(draft, path), generated[at]))
    .map((path) => {
      const items =
        path === "env"
          ? parseEnvField(fieldOf(draft, path)).map(([name]) => name)
          : listFieldOf(draft, path).map((item) => formatFieldValue(Object(item).from ?? item));
      // A generated setup opens with a comment that says what it installs.
      const text =
        /^# Installs (.*)/m.exec(items.join("\n"))?.[1] ?? items.join(", ").trim().replaceAll("\n", "; ");
      const short = text.length > MAX_SUMMARY_LENGTH ? `${text.slice(0, MAX_SUMMARY_LENGTH - 1)}…` : text;
      return `${path.replace(/^resources\./, "")}: ${short}`;
    });
}

/** Splits an error into validation messages, keyed by field path. */
export function fieldErrorsOf(error: Error | null | undefined): Readonly<Record<string, string>> {
  if (!isDekuperError(error)) return {};
  const { field, expected = "" } = error.details;
  const problems =
    taskFileProblemsOf(error) ??
    (field
      ? [{ field: String(field), expected: String(expected), got: withoutSubject(error.parts.message) }]
      : []);
  return Object.fromEntries(
    problems.map(({ field, got, expected }) => [
      field,
      (expected === "" ? got : `Expected ${expected}`).replace(/\.?$/, "."),
    ]),
  );
}
