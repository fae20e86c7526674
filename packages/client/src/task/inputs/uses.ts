import { MAX_PATH_BYTES, type TaskFile } from "@dekuper/protocol";
import type { LocalInput, PathUsage } from "./layout.ts";

const NON_PATH_CHARACTERS = /[^\p{L}\p{N}_./+@-]+/u;
/** Path prefixes that refer to the working folder. */
const WORKING_FOLDER = /^(\.|\/input|\/workspace|PWD|DEKUPER_INPUT_DIR)?\//;
/** Matches a shell command that moves, copies or links files, including its arguments. */
const MOVE_OR_COPY_COMMAND = /(?<![\w./-])(?:mv|cp|ln|rsync)[ \t][^\n;&|]*/g;
/** Limits on the size and number of the scripts that are searched for input paths. */
const MAX_SCRIPT_BYTES = 256 * 1024;
const MAX_SCRIPTS = 16;
const SCRIPT = /\.(py|sh|bash|sbatch|slurm|r|jl|js|ya?ml|toml)$|^[^.]+$/i;

/** Returns the words in a task's command that could be file names. */
export const fileNamesInCommand = ({ command = "" }: Pick<TaskFile, "command">): Set<string> =>
  new Set(
    [command]
      .flat()
      .join(" ")
      .split(/[\s/"'=;&|()]+/),
  );

/** Applies `pathUsageIn` to a task's setup, command, variables and scripts. */
export async function detectPathUsage(
  file: TaskFile,
  inputs: readonly LocalInput[],
): Promise<ReturnType<typeof pathUsageIn>> {
  const lines = [file.setup ?? [], file.command ?? [], Object.values(file.env ?? {})].flat().join("\n");
  return pathUsageIn([lines, await scriptsOf(inputs, fileNamesInCommand(file))]);
}

/** Returns the text of the scripts that the command names. */
async function scriptsOf(inputs: readonly LocalInput[], command: ReadonlySet<string>): Promise<string> {
  const scripts = inputs
    .flatMap(({ entries }) => entries.filter((entry) => entry.kind === "file"))
    .filter(({ source, file }) => {
      const name = source.replace(/.*[\\/]/s, "");
      return command.has(name) && SCRIPT.test(name) && file.size <= MAX_SCRIPT_BYTES;
    });
  const texts = scripts
    .slice(0, MAX_SCRIPTS)
    .map(async ({ file }) => new TextDecoder().decode(await file.read(0, file.size)));
  return (await Promise.all(texts)).join("\n");
}

/**
 * Returns a function that tells whether a task refers to an input by its project path or its short path. The first text
 * that mentions either one decides, and the default is the project path.
 * @param texts the command, followed by the scripts that it names
 */
function pathUsageIn(texts: readonly string[]): (own: string, short: string) => PathUsage {
  const found = texts.map((text) => ({
    names: pathMentionMatcher(text),
    puts: text.match(MOVE_OR_COPY_COMMAND)?.map(pathMentionMatcher) ?? [],
  }));
  return (own, short) => {
    const [top = ""] = own.split("/");
    if (found.some(({ puts }) => puts.some((names) => names(short) && names(top)))) return "moves";
    const first = found.find(({ names }) => names(own) || names(short));
    return first === undefined || first.names(own) ? "own" : "short";
  };
}

/** Returns a predicate for whether the text mentions a path or anything under it, including as a Python module name. */
function pathMentionMatcher(text: string): (path: string) => boolean {
  const paths = new Set<string>();
  for (const word of new Set(text.split(NON_PATH_CHARACTERS))) {
    const path = word.replace(WORKING_FOLDER, "");
    if (path.length > MAX_PATH_BYTES) continue;
    for (const names of [path.split("/"), path.split(".")])
      for (let count = 1; count <= names.length; count++) paths.add(names.slice(0, count).join("/"));
  }
  return (path) =>
    NON_PATH_CHARACTERS.test(path)
      ? text.includes(path)
      : paths.has(path) || paths.has(path.replace(/\.py$/, ""));
}
