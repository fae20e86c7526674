/**
 * Parses task files leniently. It maps other tools' field names to Dekuper's, validates the result, and coerces values of
 * the wrong type where the intent is clear. All of this is done on the YAML syntax tree, so that each remaining error can
 * point to its line.
 */

import { isMap, isNode, isScalar, isSeq, type Node, visit, type YAMLMap, YAMLSeq } from "yaml";
import type { z } from "zod";
import { DekuperError } from "../base/errors.ts";
import { locationPrefix, msg } from "../base/message.ts";
import { expandAliases } from "./aliases.ts";
import {
  fieldNames,
  hasScriptStyleKey,
  normalizeFields,
  otherFormatMarkers,
  scopesOf,
  unknownFieldHint,
} from "./fields.ts";
import {
  detectForeignTool,
  type TaskFileContext,
  translateForeignFile,
  withForeignVariables,
} from "./foreign/translate.ts";
import { isYamlFields } from "./foreign/translation.ts";
import { isListOfLines } from "./lines.ts";
import { slugify } from "./name.ts";
import { createYamlPathLookup } from "./nodes.ts";
import { invalidTaskFileError, type TaskFileProblem, truncateToFirstLine } from "./problem.ts";
import {
  EXPECTED_ROLE_NAME,
  mapRoles,
  NOT_IN_A_ROLE,
  type RoleProblem,
  roleProblemsOf,
  withDuration,
} from "./roles.ts";
import { type TaskFile, taskFileSchema } from "./task-file.ts";
import { normalizeEnv, validateVariableNames } from "./variables.ts";
import { readYaml, type YamlFile } from "./yaml.ts";

type KeyPath = readonly PropertyKey[];

/** Fields whose values stay exactly as written, so that `3.10` does not become a number. */
const VERBATIM_FIELDS = ["name", "image", "command", "env", "setup", "only", "never", "region"];
const GPU_FIELD_PATH = ["resources", "gpu"];
const EXPECTED_TASK_TEXT = "a task, such as { image: python:3.15, command: python3 train.py, duration: 6h }";
/** Maximum rounds of type coercion. One value may need several: `inputs: a` first becomes a list, and then a list of inputs. */
const MAX_COERCION_ROUNDS = 4;
/** Maximum number of problems to describe. An error shows the first few of them. */
const MAX_DESCRIBED_PROBLEMS = 100;

/**
 * Reads a task.yaml. If the meaning is clear, it also accepts what YAML or the schema would refuse. Throws
 * `TASK_FILE_INVALID` or a more specific code, with the line, the field, the value and what was expected.
 * `name` is the default name of the task. Files of SkyPilot and dstack are translated.
 */
export function parseTaskFile(
  text: string,
  fileName = "task.yaml",
  name = fileName.replace(/\.\w+$/, ""),
  context: TaskFileContext = {},
): TaskFile {
  const yaml = readYaml(text, fileName);
  const tool = detectForeignTool(yaml.root);
  if (tool === undefined) return withForeignVariables(parseNativeTaskFile(yaml, fileName, name, context));
  const { fields, translated } = translateForeignFile(tool, yaml.text, fileName, context);
  const own = readYaml(JSON.stringify(fields), fileName);
  // Report line numbers from the original file, not from its translation.
  return {
    ...parseNativeTaskFile({ ...own, lineOf: (keys) => yaml.lineOf(keys) }, fileName, name, {}),
    translated,
  };
}

/**
 * Returns a task file as an editable YAML document, with field names and nesting normalized. Returns undefined for a
 * SkyPilot or dstack file. Throws `TASK_FILE_INVALID` if the text is not YAML.
 */
export function taskDocumentOf(text: string): YamlFile["document"] | undefined {
  const { document, root } = readYaml(text, "task.yaml");
  if (detectForeignTool(root) !== undefined) return undefined;
  for (const { fields, isPlural } of normalizeScopes(root)) {
    const command = fields.get("command");
    if (isPlural && isSeq(command))
      fields.set(
        "command",
        document.createNode(joinCommandLines({ command: command.toJSON().map(String) }).command),
      );
  }
  return document;
}

/** Normalizes the fields of the top level and of each role. `isPlural` is as for `isListOfLines`. */
function normalizeScopes(root: YAMLMap) {
  const isTopPlural = hasScriptStyleKey(root);
  normalizeFields(root);
  return scopesOf(root).map((scope) => {
    const { fields } = scope;
    const isPlural = fields === root ? isTopPlural : hasScriptStyleKey(fields);
    if (fields !== root) normalizeFields(fields, true);
    for (const field of VERBATIM_FIELDS) restoreSourceText(fields.get(field, true));
    return { ...scope, isPlural };
  });
}

/** Returns a parsed file's value with the lead's time limit at the top level, if that has none. */
function withDurationOfLead(value: unknown): unknown {
  type Timed = { readonly resources?: { readonly duration?: unknown } | null } | null;
  const { roles, resources = {} } = value as { roles?: Record<string, Timed>; resources?: unknown };
  if (roles == null || !isYamlFields(resources) || resources.duration !== undefined) return value;
  const duration = Object.values(roles)[0]?.resources?.duration;
  return { ...(value as object), resources: { ...resources, duration } };
}

function parseNativeTaskFile(
  yaml: YamlFile,
  fileName: string,
  name: string,
  { duration }: TaskFileContext,
): TaskFile {
  const { document, root, lineOf } = yaml;
  expandAliases(root);
  for (const [field, got] of Object.entries(otherFormatMarkers))
    if (root.has(field))
      throw invalidTaskFileError(fileName, [
        { line: lineOf([field]), field: "", got, expected: EXPECTED_TASK_TEXT },
      ]);
  const scopes = normalizeScopes(root);
  if (duration !== undefined && (isMap(root.get("resources")) || !root.has("resources")))
    document.setIn(["resources", "duration"], duration);
  for (const scope of scopes) {
    const gpu = scope.fields.getIn(GPU_FIELD_PATH);
    restoreSourceText(isSeq(gpu) && gpu);
    normalizeEnv(scope, yaml, fileName);
  }
  normalizeTaskName(yaml, name);
  for (let round = 0; ; round++) {
    const value: unknown = asPlainValue(yaml, fileName);
    const { data, error } = taskFileSchema.safeParse(withDurationOfLead(value));
    if (data !== undefined) {
      // The schema drops a variable named `__proto__`.
      validateVariableNames(value as TaskFile, [], yaml, fileName);
      for (const [name, role] of Object.entries((value as TaskFile).roles ?? {}))
        validateVariableNames(role, ["roles", name], yaml, fileName);
      const problems = roleProblemsOf(data).map((problem) => locateProblem(yaml, problem));
      if (problems.length > 0) throw invalidTaskFileError(fileName, problems);
      const isPlural = (name?: string) => scopes.some(({ path, isPlural }) => isPlural && path[1] === name);
      const file = mapRoles(isPlural() ? joinCommandLines(data) : data, (role, name) =>
        isPlural(name) ? joinCommandLines(role) : role,
      );
      return duration === undefined ? file : withDuration(file, duration);
    }
    // The top level may only have borrowed the lead's time limit.
    const isBorrowed = ({ path }: z.core.$ZodIssue) =>
      path.join(".") === "resources.duration" && !root.hasIn(path) && scopes[1]?.fields.hasIn(path);
    const issues = error.issues.filter((issue) => !isBorrowed(issue));
    const nodeAt = createYamlPathLookup(root);
    const isBetter = issues.map((issue) => coerceValue(document, nodeAt(issue.path), issue)).includes(true);
    if (isBetter && round < MAX_COERCION_ROUNDS) continue;
    const isFieldUnknown = issues.some(
      (issue) =>
        issue.code === "unrecognized_keys" && issue.keys.some((key) => !isMisplaced(issue.path, key)),
    );
    throw invalidTaskFileError(
      fileName,
      issues.slice(0, MAX_DESCRIBED_PROBLEMS).flatMap((issue) => issueToProblems(yaml, issue)),
      isFieldUnknown
        ? `A task file has these fields: ${fieldNames.join(", ")}. A newer release of Dekuper may know others: upgrade it if the file was written for one.`
        : undefined,
    );
  }
}

/**
 * Joins a command list into a script if only its key, such as `commands`, shows that the items are lines rather than
 * arguments.
 */
function joinCommandLines<File extends Pick<TaskFile, "command">>(file: File): File {
  const { command } = file;
  if (!Array.isArray(command) || isListOfLines(command) || !isListOfLines(command, true)) return file;
  return { ...file, command: ["set -e", ...command].join("\n") };
}

/** Adds the file name and line number to an error about a task file field. `details.role` says whose field it is. */
export function withLine(error: DekuperError, text: string, fileName: string): DekuperError {
  const { field, role, line: known } = error.details;
  if (typeof field !== "string" || known !== undefined) return error;
  const { root, lineOf } = readYaml(text, fileName);
  const keys = field.split(".");
  const own = normalizeScopes(root).find(({ path }) => role !== undefined && path[1] === role);
  // A field that is missing altogether belongs in the role.
  const isOwn = own !== undefined && (own.fields.hasIn(keys) || !root.hasIn(keys));
  const line = lineOf(isOwn ? [...own.path, ...keys] : keys);
  const {
    code,
    details,
    retryable,
    cause,
    parts: { message, hint },
  } = error;
  const options = { details: { ...details, line }, hint, retryable, cause };
  return new DekuperError(code, msg`${locationPrefix(`${fileName}:${line}`)}${message}`, options);
}

function asPlainValue({ document }: YamlFile, fileName: string): unknown {
  try {
    return document.toJS();
  } catch (error) {
    const got = truncateToFirstLine(error instanceof Error ? error.message : String(error));
    throw invalidTaskFileError(fileName, [{ line: 1, field: "", got, expected: "a map after <<" }]);
  }
}

/** Turns numbers and other values back into strings, exactly as written. */
function restoreSourceText(node: unknown): void {
  if (!isNode(node)) return;
  visit(node, {
    Scalar: (key, scalar) => {
      if (key !== "key" && scalar.value !== null) scalar.value = scalar.source ?? scalar.value;
    },
  });
}

/** Gives the task a valid name. */
function normalizeTaskName({ root }: YamlFile, otherwise: string): void {
  const node = root.get("name", true);
  const given = isScalar(node) && node.value !== null ? String(node.value) : otherwise;
  const name = slugify(given);
  if (isScalar(node)) node.value = name || given;
  else if (node === undefined) root.set("name", name || "task");
}

/** Converts a value to the type that the schema asks for, if possible. */
function coerceValue(document: YamlFile["document"], node: unknown, issue: z.core.$ZodIssue): boolean {
  if (!isNode(node) || issue.path.length === 0) return false;
  const types = expectedTypesOf(issue);
  if (isScalar(node) && node.value !== null) {
    const { value, source } = node;
    if (typeof value !== "string" && types.includes("string")) node.value = source ?? String(value);
    else if (typeof value === "string" && types.some((type) => type === "int" || type === "number"))
      node.value = /^\s*\d+(\.\d+)?\s*$/.test(value) ? Number(value) : value;
    if (node.value !== value) return true;
  }
  if (!types.includes("array") || isSeq(node) || isNullScalar(node)) return false;
  const list = new YAMLSeq<Node>();
  list.items.push(node);
  document.setIn(issue.path, Object.assign(list, { range: node.range }));
  return true;
}

/** Returns the types that the schema would have accepted in place of the invalid value. */
function expectedTypesOf(issue: z.core.$ZodIssue): string[] {
  if (issue.code === "invalid_type") return [issue.expected];
  if (issue.code !== "invalid_union") return [];
  return issue.errors.flat().flatMap((inner) => (inner.path.length === 0 ? expectedTypesOf(inner) : []));
}

const isRolePath = (path: KeyPath): boolean => path.length === 2 && path[0] === "roles";
const isMisplaced = (parent: KeyPath, key: string): boolean =>
  isRolePath(parent) && Object.hasOwn(NOT_IN_A_ROLE, key);

function locateProblem(
  { document, lineOf }: YamlFile,
  { path, got, expected }: RoleProblem,
): TaskFileProblem {
  const field = truncateToFirstLine(path.join("."));
  return { line: lineOf(path), field, got: got ?? describeValue(document.getIn(path, true), path), expected };
}

function issueToProblems(yaml: YamlFile, issue: z.core.$ZodIssue): TaskFileProblem[] {
  const { document, lineOf } = yaml;
  if (issue.code === "invalid_key" && isRolePath(issue.path))
    return [
      locateProblem(yaml, { path: issue.path.map(String), got: "this name", expected: EXPECTED_ROLE_NAME }),
    ];
  if (issue.code === "unrecognized_keys")
    return issue.keys.slice(0, MAX_DESCRIBED_PROBLEMS).map((key) => {
      const keys = [...issue.path, key];
      if (isMisplaced(issue.path, key))
        return locateProblem(yaml, { path: keys.map(String), expected: NOT_IN_A_ROLE[key] ?? "" });
      return {
        line: lineOf(keys),
        field: truncateToFirstLine(keys.join(".")),
        got: ["there is no such field", unknownFieldHint(key, isRolePath(issue.path))]
          .filter(Boolean)
          .join("; "),
        expected: "",
      };
    });
  const node = document.getIn(issue.path, true);
  const expected = issue.message
    .replace(/^Invalid \w+: /, "")
    .replace(/^expected /, "")
    .replace(/^one of (.*)/, (_, names: string) => names.replaceAll('"', "").replaceAll("|", ", "));
  return [
    { line: lineOf(issue.path), field: issue.path.join("."), got: describeValue(node, issue.path), expected },
  ];
}

const isNullScalar = (node: unknown) => isScalar(node) && node.value === null;

/** Formats a value for an error message. Values under `env` are hidden, because they may be secret. */
function describeValue(node: unknown, path: KeyPath): string {
  const section = path[0] === "roles" ? (path[2] ?? "roles") : path[0];
  if (node === undefined || isNullScalar(node)) return "nothing";
  if (section === "env") return "something else";
  if (section === "roles" && !isScalar(node)) return isSeq(node) ? "a list" : "a map";
  if (isScalar(node)) {
    const text = truncateToFirstLine(String(node.value));
    return typeof node.value === "string" && !/^[\d.]+$/.test(text) ? JSON.stringify(text) : text;
  }
  return isNode(node) ? truncateToFirstLine(JSON.stringify(node.toJSON())) : "another form";
}
