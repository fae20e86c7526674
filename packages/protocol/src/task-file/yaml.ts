import {
  type Document,
  type ErrorCode,
  isAlias,
  isMap,
  isNode,
  isScalar,
  type YAMLMap,
  type YAMLParseError,
} from "yaml";
import { tryParseJson } from "../base/canonical-json.ts";
import { resolveFieldPath } from "./fields.ts";
import { MAX_TASK_FILE_BYTES, tooLargeError } from "./limits.ts";
import { createYamlPathLookup, findInvalidYamlNode } from "./nodes.ts";
import { parseYaml } from "./parse.ts";
import { invalidTaskFileError, type TaskFileProblem, truncateToFirstLine } from "./problem.ts";
import { quoteBareStrings } from "./texts.ts";

/** A task file parsed as YAML, with line number lookups for error messages. */
export interface YamlFile {
  readonly document: Document;
  readonly root: YAMLMap;
  /** The source text, with Unix line endings, and plain spaces for non-breaking ones. */
  readonly text: string;
  /** Returns the line of a field, or of its nearest existing parent. Do not modify `root` after calling it. */
  lineOf(keys: readonly PropertyKey[]): number;
  /** Returns the line number of a character offset. */
  lineAt(offset?: number): number;
}

/** How to correct each of YAML's errors. */
const expectedByErrorCode: Partial<Record<ErrorCode, string>> = {
  BAD_DQ_ESCAPE: "single quotes around a text with backslashes",
  BAD_INDENT: "the same indentation as its neighbours",
  BAD_SCALAR_START: "quotes around a text that begins like this",
  BLOCK_AS_IMPLICIT_KEY: "one field a line, and quotes around a text with a colon",
  MISSING_CHAR: "a closing quote or bracket",
  MULTILINE_IMPLICIT_KEY: "a field and its value, such as cpu: 4",
  RESOURCE_EXHAUSTION: "fewer levels of lists and maps",
  UNEXPECTED_TOKEN: "quotes around the whole text",
};

/** Reads YAML, and tolerates Windows line ends and missing quotes. */
export function readYaml(text: string, fileName: string): YamlFile {
  if (text.length > MAX_TASK_FILE_BYTES || new TextEncoder().encode(text).length > MAX_TASK_FILE_BYTES)
    throw tooLargeError(fileName);
  const fail = (problem: TaskFileProblem): never => {
    throw invalidTaskFileError(fileName, [problem]);
  };
  // Text from some editors and web pages contains non-breaking spaces. Generated JSON,
  // such as a typed command's task, has them only in its values.
  const isJson = text.startsWith("{") && tryParseJson(text) !== undefined;
  const tidy = text
    .replace(/\r\n?/g, "\n")
    .replace(/^[ \t\u00a0]+|:\u00a0+/gm, (spaces) => (isJson ? spaces : spaces.replaceAll("\u00a0", " ")));
  const { documents, lines, error } = parseYaml(quoteBareStrings(tidy, fail));
  const lineAt = (offset = 0) => lines.linePos(offset).line;
  if (error !== undefined) return fail(yamlErrorToProblem(error, lineAt(error.pos[0]), tidy.split("\n")));
  const [document, ...others] = documents.filter(({ contents }) => !isNullNode(contents));
  const [second] = others;
  const example = "fields such as name: my-training";
  if (document === undefined) return fail({ line: 1, field: "", got: "an empty file", expected: example });
  const root = document.contents;
  if (second !== undefined && !isJobGroupHeader(root)) {
    const line = lineAt(second.contents?.range?.[0]);
    return fail({ line, field: "", got: "a second task", expected: "one task a file" });
  }
  if (!isMap(root)) {
    const got = JSON.stringify(truncateToFirstLine(tidy.trim()));
    return fail({ line: lineAt(root?.range?.[0]), field: "", got, expected: example });
  }
  const bad = [root, ...others.map(({ contents }) => contents)]
    .map((node) => (isMap(node) ? findInvalidYamlNode(node) : undefined))
    .find(Boolean);
  if (bad !== undefined) {
    const line = lineAt(bad.node.range?.[0]);
    return fail({ line, field: "", got: quoteRedactedLine(tidy.split("\n"), line), expected: bad.expected });
  }
  let nodeAt: ReturnType<typeof createYamlPathLookup> | undefined;
  return {
    document,
    root,
    text: tidy,
    lineAt,
    lineOf: (keys) => {
      nodeAt ??= createYamlPathLookup(root);
      for (let depth = keys.length; depth >= 0; depth--) {
        const node = nodeAt(keys.slice(0, depth));
        if (isNode(node) && !isAlias(node) && node.range) return lineAt(node.range[0]);
      }
      return 1;
    },
  };
}

/** Only a job group of SkyPilot has several documents: this header, and then one for each task. */
export const isJobGroupHeader = (root: unknown): boolean =>
  isMap(root) && root.has("execution") && !root.has("type");

const isNullNode = (node: unknown) => node === null || (isScalar(node) && node.value === null);

function yamlErrorToProblem(
  { code, message }: YAMLParseError,
  found: number,
  lines: readonly string[],
): TaskFileProblem {
  const isUnclosed = /^Missing closing|end with a [\]}]/.test(message);
  const quote = /^Missing closing (['"])/.exec(message)?.[1];
  // YAML notices a missing quote only at the end of the file.
  const opening = quote === undefined ? -1 : lines.findIndex((text) => text.split(quote).length % 2 === 0);
  const line = opening >= 0 ? opening + 1 : found;
  const text = lines[line - 1] ?? "";
  const isBelowBlock = /[|>][-+]?\s*$/.test(lines[line - 2] ?? "") && /^\S/.test(text);
  const got = quoteRedactedLine(lines, line);
  // A tab also causes errors with other codes, such as in the first line of a block.
  if (code === "TAB_AS_INDENT" || /^ *\t/.test(text))
    return {
      line,
      field: "",
      got: `a tab before ${got}`,
      expected: "spaces, because YAML forbids indenting with tabs",
    };
  return {
    line,
    field: "",
    got,
    expected: isBelowBlock
      ? "spaces before each line of the text"
      : ((isUnclosed ? expectedByErrorCode.MISSING_CHAR : expectedByErrorCode[code]) ?? "valid YAML"),
  };
}

/** Quotes a line for an error, without the value of a variable. */
function quoteRedactedLine(lines: readonly string[], line: number): string {
  const text = lines[line - 1]?.trim() ?? "";
  const section = lines.slice(0, line).findLast((above) => /^[\w-]+\s*:/.test(above));
  const field = resolveFieldPath(section?.split(":")[0]?.trim() ?? "");
  const isSecret = field === "env" || (field === "roles" && isInVariables(lines.slice(0, line)));
  return JSON.stringify(truncateToFirstLine(isSecret ? text.replace(/([:=]\s*)\S.*/s, "$1...") : text));
}

/** Tells whether the last line, or one that it is nested in, has an `env` field. */
function isInVariables(lines: readonly string[]): boolean {
  let indent = Number.POSITIVE_INFINITY;
  return lines.toReversed().some((text) => {
    const depth = text.search(/[^\s-]/);
    if (depth < 0 || depth >= indent || text[depth] === "#") return false;
    indent = depth;
    return text.split(/[\s{,]+/).some((word) => resolveFieldPath(word.replace(/:.*/s, "")) === "env");
  });
}
