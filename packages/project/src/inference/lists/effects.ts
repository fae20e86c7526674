/** Tells what the commands in a list's line do, as far as the line's role depends on it. */

import { baseNameOf } from "../../base/paths.ts";
import type { Step } from "../../base/shell-statements.ts";

export type Effect =
  /** Changes the shell, as `cd` or an assignment does. */
  | "state"
  /** Reads a script of the project into the shell. */
  | "source"
  /** Needs the user's own machine, as `conda activate` and `module load` do. */
  | "machine"
  | "alias"
  | "folder"
  | "install"
  | "download"
  /** Creates a file in a way that can be repeated, as `touch` and `echo … >FILE` do. */
  | "write"
  /** Copies, moves, removes or edits files. */
  | "files"
  /** Only prints or waits. */
  | "message"
  /** Only decides what runs next, as `test` does. */
  | "control"
  | "program";

/** Each pattern is matched against the program's name with its first arguments. The first match counts. */
const EFFECTS: readonly (readonly [Effect, RegExp])[] = [
  [
    "machine",
    /^(((micro)?mamba|conda|source|pyenv) ((de)?activate|init|shell)|module|ml|spack load|workon)( |$)/,
  ],
  ["machine", /^(source|\.) (?!\/(input|workspace)\/|\S*\/bin\/activate$)([/~]|\$\{?(HOME|CONDA)|\$\(\))/],
  ["machine", /^eval \$\(\)$/],
  ["source", /^(source|\.) /],
  ["alias", /^alias /],
  [
    "state",
    /^(export|unset|declare|typeset|readonly|local|let|read|readarray|mapfile|getopts|shift|cd|pushd|popd|set|shopt|ulimit|umask|trap|deactivate|exec$|printf -v)( |$)|^\$\(\(/,
  ],
  ["folder", /^mkdir /],
  [
    "install",
    /^((python[\d.]* -m |uv )?pip[\d.]*|(micro)?mamba|conda|apt(-get)?|apk|dnf|yum|npm|poetry|uv)( -\S+)* ((un)?install|update|add|sync|create|env|ci|venv)( |$)|^(python[\d.]* (-m venv|setup\.py (install|develop|build_ext))|virtualenv)( |$)/,
  ],
  [
    "download",
    /^(wget|curl|gdown|git (clone|pull|submodule|lfs)|(hf|huggingface-cli|wandb) (download|login|auth))( |$)/,
  ],
  ["write", /^(touch|chmod|wandb (offline|online|disabled)|git config)( |$)/],
  [
    "files",
    /^(cp|mv|rm|rmdir|ln|rsync|tar|unzip|gunzip|patch|sed -i\S*|git (checkout|switch|apply|reset))( |$)/,
  ],
  ["message", /^(echo|printf|date|sleep|wait|pwd|hostname|nvidia-smi|clear|tee|cat$)( |$)/],
  ["control", /^(\[\[?|test|true|false|:|exit|return|break|continue|command -v|which)( |$)/],
];

/** Returns what a step does. `functions` has the effects of the functions that are defined so far. */
export function effectsOf(step: Step, functions: ReadonlyMap<string, readonly Effect[]>): readonly Effect[] {
  const [program, ...args] = step.words[0] === "sudo" ? step.words.slice(1) : step.words;
  if (step.isInSubshell) return ["program"];
  if (program === undefined) return [step.writes.length > 0 ? "write" : "state"];
  const called = functions.get(program);
  if (called !== undefined) return called;
  const name = /\/bin\/[^/]+$/.test(program) ? baseNameOf(program) : program;
  const line = [name, ...args.slice(0, 6)].join(" ");
  const [effect = "program"] = EFFECTS.find(([, pattern]) => pattern.test(line)) ?? [];
  const writes = step.writes.length > 0 || name === "tee";
  return [writes && (effect === "message" || effect === "control") ? "write" : effect];
}
