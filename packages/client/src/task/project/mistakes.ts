/**
 * Compares a task with the files it uploads to find mistakes that would make a paid run fail immediately, or make every
 * trial of a sweep do the same work.
 */
import { isRemote, type SourceFolder, type TaskFile } from "@dekuper/protocol";
import { msg, setting } from "@dekuper/protocol/internal";
import { baseNameOf } from "../../base/paths.ts";
import { argumentsOf, parseShell } from "../../base/shell-syntax.ts";
import type { TaskWarning } from "../../model/task-problems.ts";
import { aboutPath, taskWarning } from "../../model/task-problems.ts";
import { missingLoginWarnings } from "../command/missing-logins.ts";
import { MAX_SOURCE_BYTES } from "../command/script-search.ts";
import { readCommandSources } from "../command/sources.ts";
import { commandOf, type TaskCommand } from "../command/task-command.ts";
import { isWellKnownPackage } from "./packages/import-names.ts";

/** Returns a warning for each likely mistake. `isBeside` tells whether a file exists locally, uploaded or not. */
export async function findMistakes(
  file: TaskFile,
  inputs: SourceFolder,
  isBeside: (path: string) => boolean,
  env: Readonly<Record<string, string>> = {},
): Promise<TaskWarning[]> {
  const command = commandOf(file);
  if (command === undefined) return [];
  const setup = [file.setup ?? []].flat().join("\n");
  const uploaded = new Set([...inputs.files, ...(inputs.links ?? [])].map(({ path }) => baseNameOf(path)));
  const missing = [...new Set(command.text.split(/\s+/))].filter(
    (word) => SCRIPT_PATH.test(word) && !uploaded.has(baseNameOf(word)),
  );
  const forgotten = missing.filter(isBeside);
  const first = firstScriptOf(file, command, setup);
  const isMistyped =
    first !== undefined &&
    !uploaded.has(baseNameOf(first)) &&
    !forgotten.includes(first) &&
    !file.inferred?.warnings.some(({ kind }) => kind === "path-missing");
  return [
    ...forgotten.map((script) =>
      taskWarning(
        "script-not-sent",
        msg`command: your ${script} is not uploaded. Add it to ${setting("inputs")}.`,
      ),
    ),
    ...(isMistyped
      ? [
          aboutPath(first, {
            kind: "path-missing",
            message: `command: ${first} is not among the files. Is it mistyped?`,
          }),
        ]
      : []),
    ...missingPipInstallWarnings(setup),
    ...(await missingLoginWarnings(command, setup, env, inputs)),
    ...(await unusedSweepVariableWarnings(file.swept ?? [], command, setup, inputs)),
  ];
}

const SCRIPT_PATH = /^[\w.][\w./-]*\.(py|sh|ipynb)$/;
const SCRIPT_RUNNERS = /(^|\/)(python[\d.]*|torchrun|accelerate|deepspeed|papermill|(ba)?sh)$/;
/** Programs that are not expected to create a script in the working folder. */
const CREATES_NO_SCRIPTS = /^(set|export|echo|mkdir|nvidia-smi|pip3?|apt(-get)?)$/;

/** Returns the first script that a task runs, or undefined if it could come from anywhere but the uploaded files. */
function firstScriptOf(file: TaskFile, command: TaskCommand, setup: string): string | undefined {
  if (file.volumes !== undefined || file.inputs?.some(({ from }) => isRemote(from))) return undefined;
  const lines = [file.inferred ? setup.replace(/^(\. )?dekuper-.*/gm, "") : setup, command.text];
  for (const one of lines.flatMap((text) => parseShell(text).commands)) {
    const words = argumentsOf(one).map(({ text }) => text);
    const [program] = words;
    if (words.some((word) => word.includes(">"))) return undefined;
    if (program === undefined || CREATES_NO_SCRIPTS.test(program) || words[2] === "pip") continue;
    const isStarted = SCRIPT_RUNNERS.test(program) && !words.some((word) => /^-[cm]$/.test(word));
    const script = (isStarted ? words : [program])
      .map((word) => word.replace(/^\/input\//, ""))
      .find((word) => /\.(py|sh|ipynb)$/.test(word));
    // A program name without a slash is looked up on the image's PATH.
    const isOwn = script !== undefined && SCRIPT_PATH.test(script) && (isStarted || program.includes("/"));
    const isMade = isOwn && lines.join("\n").split(baseNameOf(script)).length > 2;
    return isOwn && !isMade ? script : undefined;
  }
  return undefined;
}

const REQUIREMENT = /^([A-Za-z][\w.-]*)(\[[\w,-]+\])?([=>~<]=[\w.*]+)?,?$/;

/** Warns if `setup` begins with package names or a requirements file, without `pip install`. */
function missingPipInstallWarnings(setup: string): TaskWarning[] {
  const line = setup.trim().split("\n")[0]?.trim() ?? "";
  const found = line.split(/\s+/).map((word) => REQUIREMENT.exec(word));
  const isList = /^\S*requirements\S*\.txt$/.test(line);
  // Every word must look like a package, because a line such as `wandb login` is a real command.
  const isPackages = found.every(
    (one) => one !== null && (one[3] !== undefined || isWellKnownPackage(one[1] ?? "")),
  );
  if (!isList && !isPackages) return [];
  const wanted = isList ? `-r ${line}` : line.replace(/,(?= |$)/g, "").replace(/\S*[<>[]\S*/g, "'$&'");
  const message = `setup: \`${line}\` is no command. To install it, write \`pip install ${wanted}\`.`;
  return [{ kind: "setup-is-no-command", message }];
}

/** Variables that libraries read by themselves. */
const LIBRARY_VARIABLE =
  /^(CUDA|NCCL|GLOO|OMP|MKL|TORCH|PYTORCH|HF|WANDB|ACCELERATE|XLA|JAX|TF|VLLM)_|^PYTHON/;
const CODE_OR_CONFIG_FILE = /\.(py|sh|ipynb|ya?ml|toml|json|gin)$|(^|\/)Makefile$/;
const MAX_SEARCHED_FILES = 300;

async function unusedSweepVariableWarnings(
  swept: readonly string[],
  command: TaskCommand,
  setup: string,
  inputs: SourceFolder,
): Promise<TaskWarning[]> {
  const isReadIn = (name: string, text: string): boolean =>
    new RegExp(
      // A quoted `"LR"` counts, since it may be in a list of variable names. `"lr"` does not: every optimizer has that key.
      String.raw`(\$[{(]?|(environ|[Ee]nv)(\.get)?\W{1,4}${name === name.toUpperCase() ? `|["']` : ""})${name}\b`,
    ).test(text);
  const unreadIn = (names: readonly string[], texts: readonly string[]): string[] =>
    names.filter((name) => !texts.some((text) => isReadIn(name, text)));
  const own = swept.filter((name) => !LIBRARY_VARIABLE.test(name));
  let unread = unreadIn(own, [command.text, setup]);
  if (unread.length > 0) unread = unreadIn(unread, await readCommandSources(command, inputs));
  const others = inputs.files.filter(
    ({ path, size }) => CODE_OR_CONFIG_FILE.test(path) && size <= MAX_SOURCE_BYTES,
  );
  for (const file of others.slice(0, MAX_SEARCHED_FILES))
    if (unread.length > 0)
      unread = unreadIn(unread, [new TextDecoder().decode(await file.read(0, file.size))]);
  return unread.map((name) => ({
    kind: "sweep-not-read",
    message: `sweep: the script gets ${name} only in its environment, and no uploaded file reads it there. If it takes a flag, write \`--${name.toLowerCase()} $${name}\` in the command.`,
  }));
}
