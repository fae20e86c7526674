import { MAX_PATH_BYTES } from "@dekuper/protocol";
import type { Use } from "./layout.ts";

const NOT_IN_PATHS = /[^\p{L}\p{N}_./+@-]+/u;
/** Ways to write the working folder before a path. */
const WORKING_FOLDER = /^(\.|\/input|\/workspace|PWD|DEKUPER_INPUT_DIR)?\//;
/** A shell command that puts files at another path, with its arguments. */
const PUTS = /(?<![\w./-])(?:mv|cp|ln|rsync)[ \t][^\n;&|]*/g;

/**
 * Returns a function that tells which of an input's two paths a task uses. The first text that names one decides, and the own
 * path is the default.
 * @param texts the command, and then the scripts that it names
 */
export function usesIn(texts: readonly string[]): (own: string, short: string) => Use {
  const found = texts.map((text) => ({ names: namesIn(text), puts: text.match(PUTS)?.map(namesIn) ?? [] }));
  return (own, short) => {
    const [top = ""] = own.split("/");
    if (found.some(({ puts }) => puts.some((names) => names(short) && names(top)))) return "moves";
    const first = found.find(({ names }) => names(own) || names(short));
    return first === undefined || first.names(own) ? "own" : "short";
  };
}

/** Returns a function that tells whether a text names a path or something below it, also as a module of Python. */
function namesIn(text: string): (path: string) => boolean {
  const paths = new Set<string>();
  for (const word of new Set(text.split(NOT_IN_PATHS))) {
    const path = word.replace(WORKING_FOLDER, "");
    if (path.length > MAX_PATH_BYTES) continue;
    for (const names of [path.split("/"), path.split(".")])
      for (let count = 1; count <= names.length; count++) paths.add(names.slice(0, count).join("/"));
  }
  return (path) =>
    NOT_IN_PATHS.test(path) ? text.includes(path) : paths.has(path) || paths.has(path.replace(/\.py$/, ""));
}
