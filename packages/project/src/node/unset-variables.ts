/**
 * Names the variables that a batch script reads and nobody sets. A cluster's login scripts and modules set many, and in a pod
 * each would expand to nothing: `$PROJECT/results` is then a folder that is not saved.
 */

import type { TaskWarning } from "@dekuper/protocol";
import { RESERVED_ENV } from "@dekuper/protocol";
import { commandsIn, inlineScriptsOf } from "../base/inline-scripts.ts";
import { argumentsOf, parseShell } from "../base/shell-syntax.ts";
import { isShell, type Usage } from "../inference/usage.ts";
import { SITE_FOLDERS, siteFoldersUsedBy } from "../slurm/site-folders.ts";
import { slurmNotes } from "../slurm/warnings.ts";
import type { Machine } from "./machine.ts";
import { isUsersSetting } from "./variables.ts";

const SHELL_VARIABLE =
  /^(_|BASH\w*|COLUMNS|EPOCH\w+|E?UID|FUNCNAME|GROUPS|HOST(NAME|TYPE)|IFS|LINENO|MACHTYPE|MAPFILE|(OLD)?PWD|OPT(ARG|ERR|IND)|OSTYPE|PIPESTATUS|PPID|PS\d|S?RANDOM|REPLY|SECONDS|SHELL(OPTS)?|SHLVL|TERM)$/;
/** What the agent and the daemon set, and what launchers set for their processes. The script's own checks cover Slurm's. */
const POD_VARIABLE =
  /^(HOME|USER|PATH|PYTHONPATH|TMPDIR|CUDA_VISIBLE_DEVICES|(OMP|RAYON)_NUM_THREADS|PYTHONUNBUFFERED|NCCL_DEBUG|(SLURMD?|OMPI|PMIX?)_\w+|(LOCAL_)?(RANK|WORLD_SIZE)|ON_RESTART|SWEEP_ARGS)$/;
/** As in Slurm, these exist only with their option. On a cluster, that may have been on sbatch's command line. */
const OPTION_VARIABLE = /^SLURM_(CPUS_PER_(?:TASK|GPU)|GPUS_PER_(?:NODE|TASK)|NTASKS_PER_NODE)$/;
/** Matches `${A:-1}` and the like, which allow for an unset variable. */
const HAS_DEFAULT = /^\$\{\w+:?[-=+]/;
const SETS_ITS_ARGUMENTS = /^(read|mapfile|readarray|getopts|local|declare|typeset|let|unset)$/;
const MAX_NAMES = 12;

/** `command` is the pod's, with the options of `dekuper-sbatch`. */
export function describeUnsetVariables(
  { spec, setup, env }: Machine,
  usage: Usage,
  command: string,
): TaskWarning[] {
  const scripts = usage.sources
    .slice(1)
    .filter(isShell)
    .map(({ text }) => text);
  const all = [setup, ...scripts].join("\n");
  // Those that this machine has are a finding of their own.
  const setHere = Object.keys(env).filter((name) => isUsersSetting(name, env[name]));
  const handled = new Set([...Object.keys(spec.env), ...setHere, ...SITE_FOLDERS.keys(), ...handledIn(all)]);
  const lacksOption = (name: string): boolean => {
    const option = OPTION_VARIABLE.exec(name)?.[1]?.toLowerCase().replaceAll("_", "-");
    return (
      name === "SLURM_ARRAY_TASK_ID" ||
      (option !== undefined && !`${command}\n${all}`.includes(`--${option}`))
    );
  };
  const isSetInPod = (name: string): boolean =>
    [SHELL_VARIABLE, POD_VARIABLE, RESERVED_ENV].some((pattern) => pattern.test(name)) ||
    (name === "VIRTUAL_ENV" && all.includes("/activate"));
  const names = [...new Set(scripts.flatMap(variablesReadIn))]
    .filter((name) => !handled.has(name) && (lacksOption(name) || !isSetInPod(name)))
    .slice(0, MAX_NAMES);
  const [first = ""] = names;
  const message = `The script reads ${names.map((name) => `$${name}`).join(", ")}, which neither it nor the pod sets. Give ${names.length > 1 ? "each" : "it"} a value, as in \`--env ${first}=VALUE\`. A folder for results belongs in /output.`;
  const folders = siteFoldersUsedBy(usage.sources, spec.env);
  return [
    ...(names.length > 0 ? [{ kind: "env-not-passed", message }] : []),
    ...slurmNotes(
      ...folders.map(
        ([name, folder]) => `$${name} is ${folder}, which starts empty and comes back with the result.`,
      ),
    ),
  ];
}

function variablesReadIn(script: string): string[] {
  const { commands, expansions } = parseShell(script);
  return [
    ...expansions.flatMap((one) =>
      HAS_DEFAULT.test(one) ? [] : (/^\$\{?[#!]?([A-Za-z_]\w*)/.exec(one)?.[1] ?? []),
    ),
    ...commands.flatMap(inlineScriptsOf).flatMap(variablesReadIn),
  ];
}

/** Returns the variables that a script sets anywhere, or tests for being set. */
function handledIn(script: string): string[] {
  const patterns = [
    /(?<![\w$-])([A-Za-z_]\w*)(?:\[[^\]\n]*\])?\+?=/g,
    /\(\( *(\w+) *[-+*/]?=/g,
    /\$\{(\w+):?=/g,
    /\b(?:for|select|printf -v) +(\w+)/g,
    /(?:\[|\btest|!|&&|\|\|) +-[znv] +"?\$?\{?(\w+)/g,
  ];
  const filled = commandsIn(script).flatMap((command) => {
    const [program = "", ...rest] = argumentsOf(command).map(({ text }) => text);
    return SETS_ITS_ARGUMENTS.test(program) ? rest : [];
  });
  return [
    ...filled,
    ...patterns.flatMap((pattern) => [...script.matchAll(pattern)].map(([, name = ""]) => name)),
  ];
}
