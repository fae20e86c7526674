/** Finds the strings of Python code that may be paths, and the names from which it builds the paths that it writes. */

import { joinPaths, normalizePath } from "../../base/paths.ts";
import { statementsOf } from "../../command/python-statements.ts";
import type { ProjectSource } from "../../command/script-search.ts";
import { keyOf, type Mention } from "./mention.ts";

const STRING = String.raw`[rfb]{0,2}(?:"[^"\n]*"|'[^'\n]*')`;
const STRINGS = new RegExp(STRING, "g");
/** Strings that are joined into one path, as in `join("a", "b")` and `Path("a") / "b"`, or else a single one. */
const JOINED_STRINGS = new RegExp(
  String.raw`(?=[rfb"'])(?:(?<=(?:join|joinpath|Path)\((?:[\w.]{1,64}, *)?)${STRING}(?:(?:, *|\) */ *| */ *)${STRING})*|${STRING}(?: */ *${STRING})*)`,
  "g",
);
const UP_TO_SEMICOLON = new RegExp(`(?:${STRING}|[^;])+`, "g");
const OPTION = /\b(?:add_argument|option)\( *(?:["']-\w+["'], *)?["']--([\w-]+)|\bDEFINE_string\( *["'](\w+)/;
/** The name before a value, as in `x = `, `x: str = ` and `"x": `. */
const KEYS = /\b(\w+)["'\]]*(?:: *[\w.[\] |]{1,40}?)? *[=:](?!=)/g;
/** The calls that return a path. What any other call makes of a path is no longer one. */
const OTHER_CALL =
  /\b(?!(?:join|joinpath|Path|str|abspath|realpath|dirname|expanduser|resolve|getenv|get|field)\()\w+\((?![^()]*\))/;
const WRITING_CALL =
  /\b(?!_?(?:load|read|restore))\w*(?:save|write|dump|export|download|retrieve|fetch|extractall|mkdir|makedirs|rmtree|unlink|touch|Writer|Logger|Handler|Checkpoint|TensorBoard|Monitor|RecordVideo|Arguments|basicConfig|tofile)\w*\(|\b(?:os\.remove|wandb\.init|to_(?:csv|json|parquet|pickle|excel|hdf))\(|\b(?:open|File|memmap)\((?:.*, *)?(?:mode=)?["'][wax][bt+]*["']|\bdownload *= *(?!False|None)\w/;
const LOADING_CALL = /(?:\b(?:load|read)\w*|\bfrom_\w+|glob|listdir)\( *$/;
const TAKES_PATH = /(?:join|Path|open|scandir|walk|exists|isdir|isfile|Folder|[dD]ataset)\( *$/;
const MESSAGE = /^(?:print|raise|assert|(?:self\.)?(?:log(?:ger|ging)?|LOGGER|warnings)\.\w+)\b/;
const PATH_ASSIGNMENT =
  /^(?:\w+\.)*(\w+) *= *((?:(?:os\.path\.join|osp\.join|(?:pathlib\.)?Path|str)\(|f["']|[\w.]+ *(?:[/+]|$)).*)/s;
/** How many assignments may lie between a setting and the call that writes below it. */
const MAX_HOPS = 3;

/** A notebook has each line of its cells as a JSON string. */
export const pythonStatementsOf = ({ path, text }: ProjectSource): string[] =>
  statementsOf(
    path.endsWith(".ipynb")
      ? text.replace(/^[ \t]*(?:"(.*?)(?:\\n)?",?|.*)$/gm, (line, code = "") =>
          /^\s*"\w+": /.test(line) ? "" : code,
        )
      : text,
  ).flatMap((line) =>
    line.includes(";") ? (line.match(UP_TO_SEMICOLON) ?? []).map((one) => one.trim()) : line,
  );

/** Returns the variables and settings from which the code builds a path that it writes to. */
export function writtenNamesIn(statements: readonly string[]): Set<string> {
  const namesIn = (text: string): string[] => (text.match(/\b[a-z_]\w*\b(?![(.=])/gi) ?? []).map(keyOf);
  const written = new Set(
    statements
      .filter((one) => !/^(def|class) /.test(one) && !MESSAGE.test(one) && WRITING_CALL.test(one))
      .flatMap((one) => namesIn(one.replace(/\.(mkdir|write_\w+|open|touch|parent)\b/g, " "))),
  );
  const assignments = statements.flatMap((one) => {
    const [, name, value = ""] = PATH_ASSIGNMENT.exec(one) ?? [];
    return name === undefined ? [] : { name: keyOf(name), parts: namesIn(value).slice(0, 2) };
  });
  // A name such as `path` means something else in each function, so only a folder's name is followed further.
  for (let hops = 0; hops < MAX_HOPS; hops++)
    for (const { name, parts } of assignments)
      if (written.has(name)) for (const part of parts) if (/dir|root|folder/.test(part)) written.add(part);
  return written;
}

/** Tells whether the code may save a model. */
export const savesModel = (statements: readonly string[]): boolean =>
  statements.some(
    (one) => /(?:save\w*|dump|Checkpoint\w*|Trainer|\.fit)\(/.test(one) && !one.startsWith("def "),
  );

export const mentionsInPython = (statement: string): Mention[] => [
  ...modulesIn(statement),
  ...stringsIn(statement),
];

function modulesIn(statement: string): Mention[] {
  const imported = /^(?:from ([\w.]+) import|import ([\w.]+))/.exec(statement)?.slice(1).join("");
  // Build tools generate a package's version file.
  if (imported === undefined || imported.endsWith("version")) return [];
  return [{ typed: `${normalizePath(imported.replaceAll(".", "/"))}.py`, key: "" }];
}

function stringsIn(statement: string): Mention[] {
  if (MESSAGE.test(statement) && !/\b(exists|is_?file|load\w*|open)\(/.test(statement)) return [];
  if (!/["']/.test(statement)) return [];

  const writes = WRITING_CALL.test(statement);
  const option = OPTION.exec(statement)?.slice(1).join("");
  const keys = [...statement.replace(STRINGS, maskUnlessName).matchAll(KEYS)];
  return [...statement.matchAll(JOINED_STRINGS)].flatMap(({ 0: strings, index }) => {
    const parts = strings.match(STRINGS) ?? [];
    const typed = joinPaths(...parts.map((part) => part.replace(/^\w*.|.$/gs, "")));
    const before = statement.slice(Math.max(0, index - 80), index);
    const named = keys.findLast((key) => key.index < index);
    const name = named?.[1] ?? "";
    if (option !== undefined && name !== "default") return [];
    const isKey =
      /(?:[\w\])]\[|\.get\(|\.pop\(|== *| in )$/.test(before) || statement[index + strings.length] === ":";
    if (isKey && !/[./]/.test(typed)) return [];

    const isLoaded = LOADING_CALL.test(before);
    const isTail = /(?:join|joinpath|Path)\(.*, *$|[/+] *$/.test(before);
    const isValue = !OTHER_CALL.test(statement.slice(named?.index, index));
    return {
      typed: /\+ *$/.test(before) ? typed.replace(/^\//, "") : typed,
      key: keyOf(option ?? (isValue ? name : "")),
      isLocal: option === undefined && name !== name.toUpperCase() && !/dir|root|folder/.test(name),
      isLoaded,
      isWritten: writes && !isLoaded,
      isPath: parts.length > 1 || isTail || isLoaded || writes || TAKES_PATH.test(before),
      isTail,
    };
  });
}

/** A colon or an equals sign within a text names nothing. */
const maskUnlessName = (text: string): string => (/^.\w+.$/.test(text) ? text : '"'.repeat(text.length));
