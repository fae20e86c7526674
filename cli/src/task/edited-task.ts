/** Applies a script's command-line arguments to a task file that the user has edited. The file on disk is not changed. */
import { basename, dirname, relative, resolve, sep } from "node:path";
import { projectFiles } from "@dekuper/client/node";
import { interpreterPrefixFor, quotedArgument, splitAtArguments } from "@dekuper/project/command";
import { gitIgnoredInputWarnings, resolveCommandPaths } from "@dekuper/project/paths";
import {
  DekuperError,
  isListOfLines,
  isRemote,
  shellQuote,
  type TaskFile,
  type TaskWarning,
} from "@dekuper/protocol";

/** Matches the interpreter that `interpreterPrefixFor` puts at the start of a task file's command. */
const INTERPRETER_PREFIX = /^(sh|"\$\(command -v [^)]*\)"( -\S+( pipefail)?)*)(?= \S+$| '[^']*'$)/;
/** How many bytes of a shell script are read to choose its interpreter. */
const MAX_SCRIPT_SCAN_BYTES = 256 * 1024;

/** Returns a path relative to `root` with `/` separators, as the SDK expects. */
export const relativePosixPath = (root: string, path: string): string =>
  relative(root, path).split(sep).join("/");
export const containsPath = (root: string, path: string): boolean =>
  relativePosixPath(root, path).split("/")[0] !== "..";

export const commandTextOf = ({ command = "" }: TaskFile): string =>
  typeof command === "string"
    ? command
    : isListOfLines(command)
      ? ["set -e", ...command].join("\n")
      : command.map(shellQuote).join(" ");

interface ScriptInvocation {
  /** The absolute paths of the task file (`path`), the script (`script`) and the working directory (`here`). */
  readonly path: string;
  readonly script: string;
  readonly here: string;
  /** The script's arguments from the command line, or undefined to keep those in the task file. */
  readonly args: readonly string[] | undefined;
  /** The names of the sweep variables that the arguments may refer to. */
  readonly variables: readonly string[];
}

/** Replaces the script's arguments in the task's command. Paths among them are resolved from the user's working directory. */
export async function applyScriptInvocation(file: TaskFile, typed: ScriptInvocation): Promise<TaskFile> {
  const { path, script, here, args, variables } = typed;
  const source = script.endsWith(".sh")
    ? await projectFiles(dirname(script)).read(basename(script), MAX_SCRIPT_SCAN_BYTES)
    : undefined;
  const starter = source && interpreterPrefixFor(new TextDecoder().decode(source));
  const quote = (words: readonly string[] | undefined) => words?.map((one) => quotedArgument(one, variables));
  const paths = args && (await resolveTypedPaths(file, path, here, args));
  if (paths === undefined) return replaceScriptArguments(file, typed, quote(args), starter);
  return {
    ...replaceScriptArguments(file, typed, quote(paths.args), starter),
    inputs: paths.inputs,
    inferred: { hasFile: true, warnings: paths.warnings },
  };
}

/**
 * Rewrites the paths among arguments that were typed in the folder `here`, and adds the git-ignored ones to the task's inputs.
 * Returns undefined unless the task at `path` uploads a whole project that contains this folder.
 */
export async function resolveTypedPaths(
  file: TaskFile,
  path: string,
  here: string,
  args: readonly string[],
): Promise<{ args: string[]; inputs: TaskFile["inputs"]; warnings: TaskWarning[] } | undefined> {
  const whole = file.inputs?.find(
    ({ from, to }) => !isRemote(from) && (to === "" || (from === "." && to === undefined)),
  );
  const root = resolve(dirname(path), whole?.from ?? ".");
  if (whole === undefined || !containsPath(root, here)) return undefined;
  const folder = relativePosixPath(root, here);
  const start = /^cd (.*?) && /.exec(commandTextOf(file))?.[1] ?? "";
  const isElsewhere = start !== (folder && shellQuote(folder));
  const paths = await resolveCommandPaths(projectFiles(root), ["", ...args], folder, isElsewhere);
  const ignored = paths.named
    .filter((one) => one.isIgnored)
    .map((one) => ({ from: relative(dirname(path), resolve(root, one.path)), to: one.path }));
  return {
    args: paths.words.slice(1),
    inputs: [...(file.inputs ?? []), ...ignored],
    warnings: [...paths.warnings, ...gitIgnoredInputWarnings(paths)],
  };
}

/**
 * Rewrites the task's command with new script arguments. `starter` is the interpreter that a shell script's `#!` line
 * selects.
 */
function replaceScriptArguments(
  file: TaskFile,
  { path, script }: ScriptInvocation,
  words: readonly string[] | undefined,
  starter: string | undefined,
): TaskFile {
  const text = commandTextOf(file);
  const name = basename(script);
  const parts = splitAtArguments(text, name);
  if (parts === undefined) {
    if (!words?.length) return file;
    if (file.command === undefined)
      return { ...file, command: [starter ?? "python3", shellQuote(name), ...words].join(" ") };
    throw new DekuperError("USAGE", `The command in ${basename(path)} does not name ${name}.`, {
      details: { path },
      hint: "Write the arguments into its `command`.",
    });
  }
  const before =
    starter === undefined ? parts.before : parts.before.replace(INTERPRETER_PREFIX, () => starter);
  const command = before + (words?.map((word) => ` ${word}`).join("") ?? parts.args) + parts.after;
  return command === text ? file : { ...file, command };
}
