import { isSeq } from "yaml";
import { resolveFieldPath } from "./fields.ts";
import { parseYaml } from "./parse.ts";
import type { TaskFileProblem } from "./problem.ts";

/** Fields whose values are always strings, even if YAML would read something else. */
const STRING_FIELDS: ReadonlySet<string | undefined> = new Set(["name", "after", "command", "setup"]);
const SCRIPT_FIELDS: ReadonlySet<string> = new Set(["command", "setup"]);

/** Matches the `A: ` of an `A: 1` item in a list of environment variables. */
const VARIABLE_KEY_PATTERN = /^([A-Za-z_]\w*):(?:\s+|$)/;

const QUOTED_STRING_PATTERN = /^(?:"(?:[^"\\]|\\.)*"|'(?:[^']|'')*')/s;

/** Everything in the file that looks like a YAML anchor or alias, including its `&` or `*`. */
type AnchorsAndAliases = ReadonlySet<string>;

/** Where a string value starts. It spans the rest of that line and any more deeply indented lines below. */
interface ValuePosition {
  readonly line: number;
  readonly column: number;
  /** Lines with a deeper indentation than this belong to the string. */
  readonly indent: number;
}

/**
 * Quotes unquoted commands and variable values before YAML parsing, so that `: `, ` #`, `*`, `{` or `3.10` in them are
 * read as plain text. Line numbers are preserved. Calls `refuse` for ambiguous text.
 */
export function quoteBareStrings(text: string, refuse: (problem: TaskFileProblem) => never): string {
  const lines = text.split("\n");
  const marks: AnchorsAndAliases = new Set(text.match(/(?:(?<!&)&|\*)[\w-]+/g));
  quoteFields(lines, marks, refuse);
  for (const { name, start, end, indent } of findRoles(lines)) {
    // A role's fields are those of the top level, only indented.
    const written = lines.slice(start, end).map((line) => line.slice(Math.min(indent, line.search(/\S|$/))));
    const quoted = [...written];
    quoteFields(quoted, marks, ({ line, field, ...problem }) =>
      refuse({ ...problem, line: start + line, field: `roles.${name}.${field}` }),
    );
    for (const [at, line] of quoted.entries())
      if (line !== written[at]) lines[start + at] = line && (lines[start + at] ?? "").slice(0, indent) + line;
  }
  return lines.join("\n");
}

/** Finds the lines of each role that is written as a block, and the indentation of its fields. */
function findRoles(lines: readonly string[]) {
  const roles: { name: string; start: number; end: number; indent: number }[] = [];
  const first = lines.findIndex((line) => /^roles[ \t]*:[ \t]*(#.*)?$/i.test(line));
  let role: (typeof roles)[number] | undefined;
  let nameIndent: number | undefined;
  for (let at = first + 1; first >= 0 && at < lines.length; at++) {
    const text = lines[at] ?? "";
    const depth = indentOf(text);
    if (isBlankOrComment(text)) continue;
    if (depth === 0) break;
    nameIndent ??= depth;
    if (depth <= nameIndent) {
      const name = /^ *([\w-]+)[ \t]*:(?:[ \t]+&[\w-]+)?[ \t]*(?:#.*)?$/.exec(text)?.[1];
      role = name === undefined ? undefined : { name, start: at + 1, end: at + 1, indent: 0 };
      if (role !== undefined) roles.push(role);
    } else if (role !== undefined) {
      role.indent ||= depth;
      // Leave a wrong indentation for the YAML parser to report.
      if (depth < role.indent) role = undefined;
      else role.end = at + 1;
    }
  }
  return roles;
}

function quoteFields(
  lines: string[],
  marks: AnchorsAndAliases,
  refuse: (problem: TaskFileProblem) => never,
): void {
  let section: string | undefined;
  for (const [at, line] of lines.entries()) {
    const spaced = addSpaceAfterColon(line, section);
    if (spaced !== line) lines[at] = spaced;
    const [, name, rest = ""] = /^([\w-]+)[ \t]*:(?:[ \t]+(.*))?$/s.exec(spaced) ?? [];
    if (name === undefined) continue;
    section = resolveFieldPath(name);
    const isEmpty = isBlankOrComment(rest);
    if (section === "env" && isEmpty)
      for (const place of findNestedValues(lines, at, true))
        quoteValueAt(lines, place, section, marks, refuse);
    if (!STRING_FIELDS.has(section)) continue;
    const places = isEmpty
      ? findNestedValues(lines, at, false)
      : [{ line: at, column: spaced.length - rest.length, indent: 0 }];
    for (const place of places) quoteValueAt(lines, place, section ?? "", marks, refuse);
  }
}

/** Adds the missing space in `cpu:4`, which YAML would not read as a field. */
function addSpaceAfterColon(line: string, section: string | undefined): string {
  const [, before = "", name = ""] = /^(\s*([\w-]+):)[^\s:/\\]/.exec(line) ?? [];
  const isField = before.startsWith(name) || section === "resources";
  return isField && resolveFieldPath(name) !== undefined ? `${before} ${line.slice(before.length)}` : line;
}

/** Locates the values nested under a field: list items, map values if `isMap` is set, or a string that starts on its own line. */
function findNestedValues(lines: readonly string[], parent: number, isMap: boolean): ValuePosition[] {
  const places: ValuePosition[] = [];
  let indent: number | undefined;
  for (let line = parent + 1; line < lines.length; line++) {
    const text = lines[line] ?? "";
    if (isBlankOrComment(text)) continue;
    const depth = text.search(/\S/);
    if (depth === 0 && !/^-\s/.test(text)) break;
    indent ??= depth;
    if (depth > indent) continue;
    const item = /^ *-\s+(?=\S)/.exec(text)?.[0];
    const entry = isMap ? /^ *[^\s:'"{[][^\s:]*[ \t]*:[ \t]+(?=\S)/.exec(text)?.[0] : undefined;
    if (item === undefined && entry === undefined && !isMap) return [{ line, column: depth, indent: 0 }];
    const column = (item ?? entry)?.length;
    if (column !== undefined) places.push({ line, column, indent });
  }
  return places;
}

function quoteValueAt(
  lines: string[],
  { line, column, indent }: ValuePosition,
  field: string,
  marks: AnchorsAndAliases,
  refuse: (problem: TaskFileProblem) => never,
): void {
  const first = lines[line] ?? "";
  let end = line + 1;
  while (end < lines.length && !endsIndentedBlock(lines[end] ?? "", indent)) end++;
  const below = lines.slice(line + 1, end);
  const value = first.slice(column);
  if (/^>[-+\d]*\s*(#.*)?$/.test(value) && below.some((text) => /\\\s*$/.test(text)))
    // Lines that end with `\` belong to a script, so YAML must not join them.
    lines[line] = first.slice(0, column) + value.replace(">", "|");
  const [bar, script = ""] = /^\|\s+([^#\s].*)/.exec(value) ?? [];
  if (bar !== undefined) {
    lines[line] =
      first.slice(0, column) + JSON.stringify([script, ...below.map((text) => text.trim())].join("\n"));
    lines.fill("", line + 1, end);
    return;
  }
  const isListed = field === "env" && first.trimStart().startsWith("-");
  if (isListed && VARIABLE_KEY_PATTERN.test(value) && variableNeedsNoQuotes(value, below)) return;
  if (needsNoQuotes([value, ...below].join("\n"), field, marks)) return;
  // This is a nested map or a wrongly indented field, so leave it for the YAML parser to report.
  if ([column === indentOf(first) ? value : "", ...below].some((text) => looksLikeField(text, field))) return;
  const parts = [value, ...below].map(withoutComment).filter((part) => part !== "");
  if (parts.length === 0) return;
  const joined = parts.map((part, index) => {
    const next = parts[index + 1];
    if (next === undefined) return part;
    if (part.endsWith("\\")) return part.slice(0, -1).trimEnd();
    if (!SCRIPT_FIELDS.has(field) || /(&&|[|;,(])$/.test(part) || /^([-|<>;)]|&&)/.test(next)) return part;
    return refuse({
      line: line + 2,
      field,
      got: "a second line",
      expected: `"${field}: |" above a script of several lines, or \\ at the end of a line that goes on`,
    });
  });
  const text = joined.filter((part, index) => part !== "" || index === 0).join(" ");
  lines[line] =
    first.slice(0, column) + JSON.stringify(isListed ? text.replace(VARIABLE_KEY_PATTERN, "$1=") : text);
  lines.fill("", line + 1, end);
}

/** Tells whether a line is empty or a comment. */
const isBlankOrComment = (text: string): boolean => /^(#|$)/.test(text.trimStart());

const indentOf = (text: string) => text.search(/\S/);

/** Tells whether a line begins like a field or a variable. */
function looksLikeField(text: string, field: string): boolean {
  const [, name] = /^\s*([A-Za-z_][\w-]*):(?:\s|$)/.exec(text) ?? [];
  return name !== undefined && (field === "env" || resolveFieldPath(name) !== undefined);
}

const endsIndentedBlock = (text: string, indent: number) => text.trim() !== "" && text.search(/\S/) <= indent;

/** Tells whether a value needs no quotes: it is a block, a quoted string, a list of arguments, an alias or empty. */
function needsNoQuotes(value: string, field: string, marks: AnchorsAndAliases): boolean {
  // Without quotes, YAML would parse `>5` and `!!abc` as empty values.
  if (field === "env" && /^([|>]\d|!!\S+)\s*$/.test(value)) return false;
  if (/^([|>]|!!|(~|null)\s*$)/.test(value)) return true;
  const [, anchor] = /^[*&]([\w-]+)/.exec(value) ?? [];
  if (anchor !== undefined) return marks.has(`${value.startsWith("&") ? "*" : "&"}${anchor}`);
  if (/^["']/.test(value)) {
    return !QUOTED_STRING_PATTERN.test(value) || isQuoted(value);
  }
  if (!value.startsWith("[") || field === "env") return false;
  const { error, documents } = parseYaml(value);
  return (error === undefined && isSeq(documents[0]?.contents)) || !value.includes("]");
}

/** Tells whether a value is a single quoted string, ignoring comments. */
function isQuoted(value: string): boolean {
  return (
    QUOTED_STRING_PATTERN.test(value) &&
    value.replace(QUOTED_STRING_PATTERN, "").split("\n").every(isBlankOrComment)
  );
}

/** Tells whether an `A: ...` list item can be left as it is, because its value is quoted, a block scalar or empty. */
function variableNeedsNoQuotes(first: string, below: readonly string[]): boolean {
  const value = first.replace(VARIABLE_KEY_PATTERN, "");
  if (below.every(isBlankOrComment) && isBlankOrComment(value)) return true;
  const isBlock = /^[|>][-+]?\s*$/.test(value) && !below.every(isBlankOrComment);
  return isBlock || isQuoted([value, ...below].join("\n"));
}

/** Removes a comment. It begins with a `#` after a space, outside of quotes. */
function withoutComment(line: string): string {
  const text = line.trim();
  const quotedOrComment = /(?<=^|[\s=(:])(?:"(?:[^"\\]|\\.)*"|'[^']*')|(?<=^|\s)#/g;
  for (const { 0: found, index } of text.matchAll(quotedOrComment))
    if (found === "#") return text.slice(0, index).trimEnd();
  return text;
}
