import { isSeq } from "yaml";
import { fieldOf } from "./fields.ts";
import { parseYaml } from "./parse.ts";
import type { TaskFileProblem } from "./problem.ts";

/** Fields whose values are always strings, even if YAML would read something else. */
const TEXTS: ReadonlySet<string | undefined> = new Set(["name", "command", "setup"]);
const SCRIPTS: ReadonlySet<string> = new Set(["command", "setup"]);

/** Matches the `A: ` of an `A: 1` item in a list of environment variables. */
const NAMED = /^([A-Za-z_]\w*):(?:\s+|$)/;

const QUOTED = /^(?:"(?:[^"\\]|\\.)*"|'(?:[^']|'')*')/s;

/** Everything in the file that looks like a YAML anchor or alias, including its `&` or `*`. */
type Marks = ReadonlySet<string>;

/** Where a string value starts. It spans the rest of that line and any more deeply indented lines below. */
interface Place {
  readonly line: number;
  readonly column: number;
  /** Lines with a deeper indentation than this belong to the string. */
  readonly indent: number;
}

/**
 * Quotes unquoted commands and variable values before YAML parsing, so that `: `, ` #`, `*`, `{` or `3.10` in them are
 * read as plain text. Line numbers are preserved. Calls `refuse` for ambiguous text.
 */
export function quoteTexts(text: string, refuse: (problem: TaskFileProblem) => never): string {
  const lines = text.split("\n");
  const marks: Marks = new Set(text.match(/(?:(?<!&)&|\*)[\w-]+/g));
  let section: string | undefined;
  for (const [at, line] of lines.entries()) {
    const spaced = addSpace(line, section);
    if (spaced !== line) lines[at] = spaced;
    const [, name, rest = ""] = /^([\w-]+)[ \t]*:(?:[ \t]+(.*))?$/s.exec(spaced) ?? [];
    if (name === undefined) continue;
    section = fieldOf(name);
    const isEmpty = isBlank(rest);
    if (section === "env" && isEmpty)
      for (const place of entriesBelow(lines, at, true)) quoteAt(lines, place, section, marks, refuse);
    if (!TEXTS.has(section)) continue;
    const places = isEmpty
      ? entriesBelow(lines, at, false)
      : [{ line: at, column: spaced.length - rest.length, indent: 0 }];
    for (const place of places) quoteAt(lines, place, section ?? "", marks, refuse);
  }
  return lines.join("\n");
}

/** Adds the missing space in `cpu:4`, which YAML would not read as a field. */
function addSpace(line: string, section: string | undefined): string {
  const [, before = "", name = ""] = /^(\s*([\w-]+):)[^\s:/\\]/.exec(line) ?? [];
  const isField = before.startsWith(name) || section === "resources";
  return isField && fieldOf(name) !== undefined ? `${before} ${line.slice(before.length)}` : line;
}

/** Locates the values nested under a field: list items, map values if `isMap` is set, or a string that starts on its own line. */
function entriesBelow(lines: readonly string[], parent: number, isMap: boolean): Place[] {
  const places: Place[] = [];
  let indent: number | undefined;
  for (let line = parent + 1; line < lines.length; line++) {
    const text = lines[line] ?? "";
    if (isBlank(text)) continue;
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

function quoteAt(
  lines: string[],
  { line, column, indent }: Place,
  field: string,
  marks: Marks,
  refuse: (problem: TaskFileProblem) => never,
): void {
  const first = lines[line] ?? "";
  let end = line + 1;
  while (end < lines.length && !isOutside(lines[end] ?? "", indent)) end++;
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
  if (isListed && NAMED.test(value) && isYamlVariable(value, below)) return;
  if (isYaml([value, ...below].join("\n"), field, marks)) return;
  // This is a nested map or a wrongly indented field, so leave it for the YAML parser to report.
  if ([column === indentOf(first) ? value : "", ...below].some((text) => isField(text, field))) return;
  const parts = [value, ...below].map(withoutComment).filter((part) => part !== "");
  if (parts.length === 0) return;
  const joined = parts.map((part, index) => {
    const next = parts[index + 1];
    if (next === undefined) return part;
    if (part.endsWith("\\")) return part.slice(0, -1).trimEnd();
    if (!SCRIPTS.has(field) || /(&&|[|;,(])$/.test(part) || /^([-|<>;)]|&&)/.test(next)) return part;
    return refuse({
      line: line + 2,
      field,
      got: "a second line",
      expected: `"${field}: |" above a script of several lines, or \\ at the end of a line that goes on`,
    });
  });
  const text = joined.filter((part, index) => part !== "" || index === 0).join(" ");
  lines[line] = first.slice(0, column) + JSON.stringify(isListed ? text.replace(NAMED, "$1=") : text);
  lines.fill("", line + 1, end);
}

/** Tells whether a line is empty or a comment. */
const isBlank = (text: string): boolean => /^(#|$)/.test(text.trimStart());

const indentOf = (text: string) => text.search(/\S/);

/** Tells whether a line begins like a field or a variable. */
function isField(text: string, field: string): boolean {
  const [, name] = /^\s*([A-Za-z_][\w-]*):(?:\s|$)/.exec(text) ?? [];
  return name !== undefined && (field === "env" || fieldOf(name) !== undefined);
}

const isOutside = (text: string, indent: number) => text.trim() !== "" && text.search(/\S/) <= indent;

/** Tells whether a value needs no quotes: it is a block, a quoted string, a list of arguments, an alias or empty. */
function isYaml(value: string, field: string, marks: Marks): boolean {
  // Without quotes, YAML would parse `>5` and `!!abc` as empty values.
  if (field === "env" && /^([|>]\d|!!\S+)\s*$/.test(value)) return false;
  if (/^([|>]|!!|(~|null)\s*$)/.test(value)) return true;
  const [, anchor] = /^[*&]([\w-]+)/.exec(value) ?? [];
  if (anchor !== undefined) return marks.has(`${value.startsWith("&") ? "*" : "&"}${anchor}`);
  if (/^["']/.test(value)) {
    return !QUOTED.test(value) || isQuoted(value);
  }
  if (!value.startsWith("[") || field === "env") return false;
  const { error, documents } = parseYaml(value);
  return (error === undefined && isSeq(documents[0]?.contents)) || !value.includes("]");
}

/** Tells whether a value is a single quoted string, ignoring comments. */
function isQuoted(value: string): boolean {
  return QUOTED.test(value) && value.replace(QUOTED, "").split("\n").every(isBlank);
}

/** Tells whether an `A: ...` list item can be left as it is, because its value is quoted, a block scalar or empty. */
function isYamlVariable(first: string, below: readonly string[]): boolean {
  const value = first.replace(NAMED, "");
  if (below.every(isBlank) && isBlank(value)) return true;
  const isBlock = /^[|>][-+]?\s*$/.test(value) && !below.every(isBlank);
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
