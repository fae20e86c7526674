/**
 * Derives a trial's task from that of another trial of its sweep. Loading a task walks its inputs, reads its scripts and
 * asks a registry, which is too slow to repeat for thousands of trials that differ in a few values.
 */

import { absentGpuFindings, commandOf, restartCommandOf, unsetVariablesIn } from "@dekuper/project/command";
import { baseNameOf, folderOf } from "@dekuper/project/files";
import type { TaskFile } from "@dekuper/protocol";
import { bytesToHex } from "viem";
import { validateSpec } from "./checks.ts";
import { maskingVariables, placeOfSecret } from "./env/inline-secrets.ts";
import { reviewVariables, variablesOf } from "./env/task-variables.ts";
import type { PreparedTask } from "./task.ts";
import { COMMAND_KEY, type TrialValues } from "./trials.ts";

const SCRIPT = /\.(py|sh|bash|sbatch|slurm|r|jl|js)$/i;
const OUTSIDE_PATH = /^([/~]|\.\.(\/|$))/;

/**
 * Returns a function that gives two trials the same key if loading them would find the same: their values name the same
 * programs, the same folders outside the project, and the same files among those that `first` has left out. The lines
 * of a list must also depend on the same variables.
 */
export function loadingKeysOf(first: PreparedTask): (values: TrialValues) => string {
  const leftOut = new Set(first.inputFacts?.leftOut.map((path) => baseNameOf(path.replace(/\/$/, ""))));
  const keysOf = (word: string, at: number, words: readonly string[]): string[] => [
    ...(SCRIPT.test(word) || words[at - 1] === "-m" ? [word] : []),
    ...(OUTSIDE_PATH.test(word) ? [folderOf(word)] : []),
    ...word.split("/").filter((name) => leftOut.has(name)),
  ];
  return (values) =>
    Object.entries(values)
      .flatMap(([name, value]) => {
        const variables = name === COMMAND_KEY && value.includes("$") ? unsetVariablesIn(value) : [];
        const words = value.split(/[\s"'=;&|(),[\]]+/);
        // A value with several words may be a command line, which begins with its program.
        return [...(/\s/.test(value) ? words.slice(0, 1) : []), ...words.flatMap(keysOf), ...variables];
      })
      .join("\0");
}

/**
 * Returns the task of `file`, given `base`, which was loaded from `baseFile`. The two files may differ in their names, their
 * commands and their swept variables. Returns undefined if loading has rewritten the command.
 *
 * The result keeps the order of `base`, which is good for pricing only. A trial's launch encrypts its own.
 */
export function varyTask(base: PreparedTask, baseFile: TaskFile, file: TaskFile): PreparedTask | undefined {
  const command = commandOf(file);
  const isAsWritten = commandOf(baseFile)?.words.every((word, at) => word === base.spec.command[at]);
  if (command === undefined || !isAsWritten) return undefined;
  const swept = new Set(file.swept);
  const written = Array.isArray(file.env)
    ? file.env.filter((item) => swept.has(item.split("=")[0] ?? ""))
    : Object.fromEntries(Object.entries(file.env ?? {}).filter(([name]) => swept.has(name)));
  const own = { ...file, env: written };
  const text = [command.text, file.onRestart ?? []].flat().join(" ");
  const masking = maskingVariables({ command: text, setup: "", inputs: "" });
  const isShared = (name: string): boolean => !swept.has(name) && placeOfSecret(name) !== "command";
  const shared = Object.entries(base.spec.env).filter(([name]) => isShared(name) || swept.has(name));
  const { secrets, warnings: ofVariables } = reviewVariables(own, {}, undefined, masking);
  const restartCommand = restartCommandOf(file);
  const varied = {
    name: file.name,
    salt: bytesToHex(crypto.getRandomValues(new Uint8Array(32))),
    command: [...command.words],
    ...(restartCommand && { restartCommand: [...restartCommand] }),
    env: { ...Object.fromEntries(shared), ...variablesOf(own), ...masking },
  };
  const ofGpus = absentGpuFindings([{ path: "", text: command.text }], varied.env, base.spec.resources.gpus);
  const warnings = [...ofVariables, ...ofGpus];
  // The setup is long, and has been checked.
  validateSpec({ ...base.spec, ...varied, setup: undefined });
  return {
    ...base,
    spec: { ...base.spec, ...varied },
    secrets: [...(base.secrets ?? []).filter(isShared), ...secrets],
    commandText: (file.translated ?? file.inferred)?.commandText ?? command.text,
    warnings: warnings.length === 0 ? base.warnings : [...(base.warnings ?? []), ...warnings],
  };
}
