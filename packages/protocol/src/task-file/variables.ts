import { isMap, isNode, isScalar, isSeq, type Node, type Pair, Scalar, type YAMLMap } from "yaml";
import { DekuperError } from "../base/errors.ts";
import { locationPrefix, msg, subject } from "../base/message.ts";
import { RESERVED_ENV } from "../task/spec.ts";
import type { FieldScope } from "./fields.ts";
import { isVariableName } from "./limits.ts";
import { invalidTaskFileError, truncateToFirstLine } from "./problem.ts";
import type { TaskFile } from "./task-file.ts";
import type { YamlFile } from "./yaml.ts";

/** An item of an `env` that is written in YAML flow style, inside `{ }` or `[ ]`. */
interface FlowEnvEntry {
  readonly name: string;
  /** The unquoted value. It is undefined for a bare name, and null if the value is quoted or empty. */
  readonly plainValue: string | null | undefined;
  readonly start: number;
  readonly end: number;
}

const scalarSourceText = (node: unknown): string => (isScalar(node) ? String(node.source ?? node.value) : "");

/** Normalizes `env` to a map or a list of `NAME=VALUE`. Throws if YAML has split an unquoted value at a comma. */
export function normalizeEnv({ fields, path }: FieldScope, yaml: YamlFile, fileName: string): void {
  const env = fields.get("env", true);
  if (!isMap(env) && !isSeq(env)) return;
  if (env.flow) rejectCommaSplitValues(env.items.map(parseFlowEnvEntry), path, yaml, fileName);
  if (isSeq(env))
    env.items = env.items.flatMap((item) =>
      isMap(item) ? mapToAssignments(item, env.flow === true) : [item],
    );
  // YAML would parse variable names such as TRUE and NULL as a boolean or null.
  else
    for (const { key } of env.items)
      if (isScalar(key) && typeof key.value !== "symbol") key.value = scalarSourceText(key);
}

/** Reads `- A: 1`, and Kubernetes' `- name: A` with `value: 1`, as `A=1`. Leaves other maps for the schema to refuse. */
function mapToAssignments(map: YAMLMap, isInBrackets: boolean): Node[] {
  if (!map.items.every(({ value }) => value === null || isScalar(value))) return [map];
  const pairs = map.items.map(
    ({ key, value }) => [scalarSourceText(key), isScalar(value) ? value.value : null] as const,
  );
  const { name, value } = Object.fromEntries(pairs);
  const isNamed = pairs.length === 2 && name !== undefined && value !== undefined;
  return (isNamed ? [[name, value ?? ""]] : pairs).map(([name, value]) =>
    Object.assign(new Scalar(value === null && !isInBrackets ? name : `${name}=${value ?? ""}`), {
      range: map.range ?? null,
    }),
  );
}

function parseFlowEnvEntry(item: unknown): FlowEnvEntry {
  const pair = isMap(item) ? item.items[0] : isNode(item) ? undefined : (item as Pair);
  const [first, last] = pair === undefined ? [item, item] : [pair.key, pair.value ?? pair.key];
  const start = (isNode(first) && first.range?.[0]) || 0;
  const end = (isNode(last) && last.range?.[1]) || 0;
  const isPlain = isScalar(last) && last.type === Scalar.PLAIN;
  if (pair !== undefined && pair.value !== null)
    return {
      name: scalarSourceText(first),
      plainValue: (isPlain && scalarSourceText(last)) || null,
      start,
      end,
    };
  const [name = "", ...value] = scalarSourceText(first).split("=");
  return { name, plainValue: !isPlain ? null : value.length > 0 ? value.join("=") : undefined, start, end };
}

function rejectCommaSplitValues(
  entries: readonly FlowEnvEntry[],
  parent: readonly string[],
  { lineAt }: YamlFile,
  fileName: string,
): void {
  for (const [index, entry] of entries.entries()) {
    const before = entries[index - 1];
    if (typeof before?.plainValue !== "string" || entry.plainValue !== undefined) continue;
    if (!continuesPreviousValue(entry.name, before.plainValue, entry.start === before.end + 1)) continue;
    const name = truncateToFirstLine(before.name);
    throw invalidTaskFileError(fileName, [
      {
        line: lineAt(entry.start),
        field: [...parent, "env", name].join("."),
        got: "a comma, which ends a value inside { } or [ ]",
        expected: `quotes around the value, such as { ${name}: "a,b" }`,
      },
    ]);
  }
}

/**
 * Guesses whether a word after a comma continues the value, as in `{ LAYERS: q_proj,v_proj }`, or names a variable, as in
 * `{ EPOCHS: 3, HF_TOKEN }`.
 */
function continuesPreviousValue(word: string, value: string, isTight: boolean): boolean {
  if (!isVariableName(word)) return true;
  if (/_(token|key|secret|password|proxy)$/i.test(word)) return false;
  const isCapitals = (text: string) => /^[A-Z][A-Z0-9_]*$/.test(text);
  if (isCapitals(word))
    return isTight && (isCapitals(value) || (!/^[\d.]/.test(value) && !word.includes("_")));
  return isTight || (/^[A-Za-z][\w-]*$/.test(value) && !/^(true|false)$/i.test(value));
}

/** Throws if an environment variable's name is invalid or reserved. */
export function validateVariableNames(
  { env = {} }: Pick<TaskFile, "env">,
  parent: readonly string[],
  { lineOf }: YamlFile,
  fileName: string,
): void {
  const names = Array.isArray(env) ? env.map((item) => item.split("=", 1)[0] ?? "") : Object.keys(env);
  const index = names.findIndex((name) => RESERVED_ENV.test(name) || !isVariableName(name));
  const name = names[index];
  if (name === undefined) return;
  const line = lineOf([...parent, "env", Array.isArray(env) ? index : name]);
  const field = [...parent, "env", truncateToFirstLine(name)].join(".");
  if (!RESERVED_ENV.test(name))
    throw invalidTaskFileError(fileName, [
      { line, field, got: JSON.stringify(truncateToFirstLine(name)), expected: "a variable name" },
    ]);
  throw new DekuperError(
    "ENV_RESERVED",
    msg`${locationPrefix(`${fileName}:${line}`)}${subject(field)}Dekuper sets this variable itself.`,
    {
      details: { line, field },
    },
  );
}
