/**
 * Finds the variables that are set in the user's shell, and that the task's own code reads by name. Without them, the code
 * would fall back on its defaults, and train something other than it does here. Their values are never shown or sent.
 */

import type { TaskWarning } from "@dekuper/protocol";
import { isVariableName, RESERVED_ENV } from "@dekuper/protocol";
import { hasSecretName, isSecret } from "../base/is-secret.ts";
import type { ProjectSource } from "../command/script-search.ts";
import { LIBRARY_VARIABLE } from "../command/unread-sweep.ts";
import { isShell, type Usage } from "../inference/usage.ts";
import type { Machine } from "./machine.ts";

/** Variables that describe a machine, a session or a process's place in a job. The pod has its own. */
const MACHINE_VARIABLE =
  /^(_|CI|OS|TZ|E?UID|(OLD)?PWD|USER(NAME)?|LOGNAME|HOST(NAME)?|SHELL|SHLVL|(COLOR)?TERM|DISPLAY|EDITOR|PAGER|LANG|COLUMNS|LINES|(NO|FORCE)_COLOR|TE?MP(DIR)?|VIRTUAL_ENV|(LOCAL_)?(RANK|WORLD_SIZE)|(LC|LD|DYLD|XDG|SSH|SSL|TERM|CONDA|SLURM|NVIDIA|CI|GITHUB|RUNNER)_.*|PATH|HOME|.*_(HOME|CACHE(_DIR)?|PROXY|proxy|CA_BUNDLE|VERSION))$/;
const READ_IN_PYTHON = /\b(?:environ(?:\.get)?|getenv)[[(]\s*["'](\w+)["']/g;
const READ_IN_SHELL = /\$\{?(\w+)/g;
/** OmegaConf's syntax. */
const READ_IN_SETTINGS = /\$\{(?:oc\.)?env:(\w+)/g;

/** A missing secret fails the run, which then names it. A library's variables tune it to this machine. */
export const isUsersSetting = (name: string, value: string | undefined): boolean =>
  Boolean(value) &&
  isVariableName(name) &&
  ![MACHINE_VARIABLE, LIBRARY_VARIABLE, RESERVED_ENV].some((pattern) => pattern.test(name)) &&
  !hasSecretName(name) &&
  !isSecret(name, value ?? "");

/** `setInPod` has the variables to which the pod gives values of its own. */
export function unpassedVariableFindings(
  machine: Machine,
  usage: Usage,
  setInPod: readonly string[] = [],
): TaskWarning[] {
  const names = [...new Set(usage.sources.flatMap(variablesReadIn))]
    .filter((name) => isUsersSetting(name, machine.env[name]))
    .filter((name) => !setInPod.includes(name) && !isSetByTask(machine, usage, name))
    .sort();
  if (names.length === 0) return [];
  const [verb, pronoun] = names.length === 1 ? ["is", "it"] : ["are", "them"];
  const message = `The code reads ${names.join(", ")}, which ${verb} set here but not in the pod. To pass ${pronoun}, add \`--env ${names.join(" --env ")}\`.`;
  return [{ kind: "env-not-passed", message }];
}

function variablesReadIn(source: ProjectSource): string[] {
  const isPython = /\.(py|ipynb)$/.test(source.path);
  const pattern = isPython ? READ_IN_PYTHON : isShell(source) ? READ_IN_SHELL : READ_IN_SETTINGS;
  return [...source.text.matchAll(pattern)].map(([, name = ""]) => name);
}

/** A default, as in `LR=${LR:-0.1}`, does not count. Python code that writes a variable back configures a library with it. */
function isSetByTask({ spec, setup }: Machine, { sources }: Usage, name: string): boolean {
  const inShell = new RegExp(String.raw`(?:^|[\s;&(])(?:${name}=(?!\S*\$\{?${name}\b)|for ${name} in)`, "m");
  const inPython = new RegExp(String.raw`environ\[["']${name}["']\] *=(?!=)`);
  return (
    Object.hasOwn(spec.env, name) ||
    inShell.test(setup) ||
    sources.some((source) => (isShell(source) ? inShell : inPython).test(source.text))
  );
}
