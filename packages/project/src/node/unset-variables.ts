/**
 * Names the variables that a batch script or a list's line reads and nobody sets. A cluster's login scripts and modules set
 * many, as does the script from which a line was cut. In a pod, each would expand to nothing: `$PROJECT/results` is then a folder that is not saved.
 */

import type { TaskWarning } from "@dekuper/protocol";
import { RESERVED_ENV } from "@dekuper/protocol";
import { handledIn, variablesReadIn } from "../base/shell-variables.ts";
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
const MAX_NAMES = 12;

const isSetInPod = (name: string, script: string): boolean =>
  [SHELL_VARIABLE, POD_VARIABLE, RESERVED_ENV].some((pattern) => pattern.test(name)) ||
  (name === "VIRTUAL_ENV" && script.includes("/activate"));

/** Returns the variables that a task or its `script` sets. Those that this machine has are a finding of their own. */
function settledVariables({ spec, env }: Machine, script: string): Set<string> {
  const setHere = Object.keys(env).filter((name) => isUsersSetting(name, env[name]));
  return new Set([...Object.keys(spec.env), ...setHere, ...handledIn(script)]);
}

function unsetFindings(subject: string, unset: readonly string[], advice = ""): TaskWarning[] {
  const names = [...new Set(unset)].slice(0, MAX_NAMES);
  const message = `${subject} reads ${names.map((name) => `$${name}`).join(", ")}, which neither it nor the pod sets. Give ${names.length > 1 ? "each" : "it"} a value, as in \`--env ${names[0]}=VALUE\`.${advice}`;
  return names.length > 0 ? [{ kind: "env-not-passed", message }] : [];
}

/** Checks one job of a list. The scripts that it reaches may set its variables, since it may source them. */
export function describeUnsetInList(machine: Machine, { sources }: Usage): TaskWarning[] {
  const [line = "", ...scripts] = sources.filter(isShell).map(({ text }) => text);
  const all = [machine.setup, line, ...(/(^|[\s;&(])(source|\.) /.test(line) ? scripts : [])].join("\n");
  const settled = settledVariables(machine, all);
  const unset = variablesReadIn(line).filter((name) => !settled.has(name) && !isSetInPod(name, all));
  return unsetFindings("The list", unset);
}

/** `command` is the pod's, with the options of `dekuper-sbatch`. */
export function describeUnsetVariables(machine: Machine, usage: Usage, command: string): TaskWarning[] {
  const scripts = usage.sources
    .slice(1)
    .filter(isShell)
    .map(({ text }) => text);
  const all = [machine.setup, ...scripts].join("\n");
  const settled = new Set([...settledVariables(machine, all), ...SITE_FOLDERS]);
  const lacksOption = (name: string): boolean => {
    const option = OPTION_VARIABLE.exec(name)?.[1]?.toLowerCase().replaceAll("_", "-");
    return (
      name === "SLURM_ARRAY_TASK_ID" ||
      (option !== undefined && !`${command}\n${all}`.includes(`--${option}`))
    );
  };
  const unset = scripts
    .flatMap(variablesReadIn)
    .filter((name) => !settled.has(name) && (lacksOption(name) || !isSetInPod(name, all)));
  const folders = siteFoldersUsedBy(usage.sources, machine.spec.env);
  return [
    ...unsetFindings("The script", unset, " A folder for results belongs in /output."),
    ...slurmNotes(
      ...folders.map(
        ([name, folder]) => `$${name} is ${folder}, which starts empty and comes back with the result.`,
      ),
    ),
  ];
}
