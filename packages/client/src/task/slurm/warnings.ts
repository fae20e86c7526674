/** Names everything in a batch script that will not work as on a Slurm cluster, before anything is ordered. */

import { argumentsOf, parseShell } from "../../base/shell-syntax.ts";
import { aboutOutsidePaths, type TaskWarning } from "../../model/task-problems.ts";
import type { SkippedActivations } from "./activations.ts";
import { type Allocation, isGpuResource } from "./allocation.ts";
import type { Directives } from "./directives.ts";
import { APPLIED_SBATCH_OPTIONS } from "./options.ts";
import { CONSEQUENTIAL_SRUN_OPTIONS, stepsIn } from "./srun.ts";

type Sentence = string | false | undefined;

const toWarnings = (kind: string, sentences: readonly Sentence[]): TaskWarning[] =>
  sentences.flatMap((message) => (message ? { kind, message: message.replace(/\p{C}/gu, "?") } : []));
export const slurmWarnings = (...sentences: Sentence[]): TaskWarning[] =>
  toWarnings("slurm-unsupported", sentences);
export const slurmNotes = (...sentences: Sentence[]): TaskWarning[] => toWarnings("slurm-note", sentences);

/** Completes a sentence with a list, unless that is empty. */
const naming = (items: readonly (string | number)[], sentence: (list: string) => string): Sentence =>
  items.length > 0 && sentence([...new Set(items)].join(", "));

/** The ignored options whose absence changes what a job does. */
const CONSEQUENCES: ReadonlyMap<string, string> = new Map([
  ["dependency", "To wait for a run and start with its files, add --after RUN."],
  ["begin", "The run starts at once."],
  ["hold", "The run starts at once."],
  ["exclusive", "A worker has only the CPUs, memory and GPUs of this plan."],
]);

export function directiveWarnings(
  { values, unknown, skippedLines }: Directives,
  { gpu, nodes, tasksPerNode, isReshaped }: Allocation,
): TaskWarning[] {
  const unused = [...values.keys()].filter(
    (name) => !APPLIED_SBATCH_OPTIONS.some((entry) => entry.replace("=", "") === name),
  );
  const resources =
    values
      .get("gres")
      ?.split(",")
      .filter((one) => !isGpuResource(one)) ?? [];
  const ignored = [
    ...unused.flatMap((name) => (CONSEQUENCES.has(name) ? [] : `--${name}`)),
    ...resources.map((one) => `--gres=${one}`),
  ];
  const exported =
    values
      .get("export")
      ?.split(",")
      .filter((item) => /^(?!(ALL|NONE|NIL)$)\w+$/i.test(item)) ?? [];
  const log = values.has("output") || values.has("error") ? " The output is in the run's log." : "";
  const mayNameGpu = /^[1-9]\d*$/.test(gpu ?? "") && (values.has("partition") || values.has("constraint"));
  const model = mayNameGpu ? ` To choose the GPU, add --gpu MODEL:${gpu}.` : "";
  return [
    ...slurmWarnings(
      ...unused.map(
        (name) => CONSEQUENCES.has(name) && `#SBATCH --${name} is ignored. ${CONSEQUENCES.get(name)}`,
      ),
      naming(exported, (list) => `#SBATCH --export takes ${list} from your shell only with --env NAME.`),
      naming(unknown, (list) => `Dekuper ignores the #SBATCH options that it does not know: ${list}.`),
      naming(
        skippedLines,
        (list) => `As in Slurm, #SBATCH has no effect if it is indented or follows a command: line ${list}.`,
      ),
    ),
    ...slurmNotes(
      naming(ignored, (list) => `Dekuper ignores #SBATCH ${list}.${log}${model}`),
      isReshaped &&
        `Your flags override #SBATCH, so srun starts ${tasksPerNode} ${tasksPerNode === 1 ? "task" : "tasks"} per worker. Numbers in the script's commands do not change.`,
      nodes > 1 &&
        "Workers share no disk. The script runs on worker 0, and srun first copies its new files to the others. What they write appears only in the result.",
    ),
  ];
}

const MISSING_PROGRAMS =
  /^(sacct|sacctmgr|salloc|sattach|sbatch|sbcast|scancel|seff|sinfo|sprio|squeue|sshare|sstat|ssh|pdsh)$/;
const CONTAINER_PROGRAMS = /^(singularity|apptainer|enroot|shifter)$/;
/** Matches paths in the home folder, and absolute ones outside the folders that a pod has. */
const CLUSTER_PATH =
  /^(?:~|\$HOME|\$\{HOME\})\/|^\/(?!(?:dev|proc|sys|usr|bin|tmp|input|workspace|output|checkpoint)\b)\w[\w.-]*\//;
/** The variables that agent/internal/slurm and the daemon set, without `SLURM_`. Some need their option, as in Slurm. */
const KNOWN_VARIABLE =
  /^(ARRAY_\w+|JOB_?ID|JOB_(NAME|NODELIST|NUM_NODES|CPUS_PER_NODE|GPUS|ACCOUNT|PARTITION|QOS|START_TIME)|NODELIST|NNODES|NTASKS|NPROCS|N?TASKS_PER_NODE|(PROC|LOCAL|NODE|STEP_?)ID|GTIDS|[CG]PUS_ON_NODE|CPUS_PER_(TASK|GPU)|GPUS(_PER_(NODE|TASK))?|GPU_BIND|MEM_PER_\w+|SUBMIT_(DIR|HOST)|CLUSTER_NAME|RESTART_COUNT|TMPDIR|TASK_PID|STEP_(NUM_\w+|NODELIST|TASKS_PER_NODE|GPUS)|LAUNCH_NODE_IPADDR|SRUN_COMM_HOST)$/;

export const clusterFileWarnings = (paths: readonly string[]): TaskWarning[] =>
  slurmWarnings(
    naming(
      paths,
      (list) =>
        `A pod does not have your cluster's files: ${list}. Use paths in the project, and --input for data.`,
    ),
  ).map((warning) => aboutOutsidePaths(paths, warning));

/** What a pod has of the paths in a batch script. */
export interface KnownPaths {
  /** The activation scripts that get a stand-in, as typed. */
  readonly standIns: readonly string[];
  /** Tells whether a path lies in the project. */
  readonly isInProject: (path: string) => Promise<boolean>;
}

/** `script` has the text of the batch script, and of the shell scripts that it starts. */
export async function scriptWarnings(
  script: string,
  { nodes }: Pick<Allocation, "nodes">,
  skipped: SkippedActivations,
  { standIns, isInProject }: KnownPaths,
): Promise<TaskWarning[]> {
  // A stand-in deserves a note only if the environment is not the project's.
  const own = await filterAsync(standIns, isInProject);
  const isAmong = (paths: readonly string[], line: string): boolean =>
    paths.some((path) => line.endsWith(` ${path}`));
  const skippedLines = skipped.lines.map((words) => words.join(" "));
  const commands = parseShell(script).commands.filter(
    (command) =>
      !skippedLines.includes(
        argumentsOf(command)
          .map(({ text }) => text)
          .join(" "),
      ),
  );
  const lines = commands.map((command) => argumentsOf(command).map(({ text }) => text));
  const steps = stepsIn(script);
  const programs = [...lines, ...steps.map(({ rest }) => rest)].map(([program = ""]) => program);
  const matching = (pattern: RegExp): string[] =>
    lines.flatMap((words) => pattern.exec(words.join(" "))?.[0] ?? []);
  const unsupported = [
    ...steps.flatMap(({ unknown }) => unknown.map((option) => `srun ${option}`)),
    ...matching(/^scontrol (?!show hostn)(show )?\S+/),
    ...programs.filter((program) => MISSING_PROGRAMS.test(program) || CONTAINER_PROGRAMS.test(program)),
  ];
  const image = unsupported.some((one) => CONTAINER_PROGRAMS.test(one) || one.includes("--container"));
  const ignored = steps.flatMap(({ values }) =>
    CONSEQUENTIAL_SRUN_OPTIONS.flatMap((name) => (values.has(name) ? `--${name}` : [])),
  );
  const activations = matching(/^(conda|mamba|micromamba) activate|^(source|\.) \S*(activate|conda\.sh)\b/);
  const words = commands.flatMap((command) => command.words.map(({ text }) => text));
  const absolute = words
    .map((word) => word.replace(/^[\w.-]+=/, ""))
    .filter(
      (word) => CLUSTER_PATH.test(word) && !/\s/.test(word) && !activations.some((one) => one.endsWith(word)),
    );
  const paths = await filterAsync([...new Set(absolute)], async (path) => !(await isInProject(path)));
  const variables = (words.join(" ").match(/(?<=\$\{?)SLURM_\w+/g) ?? []).filter(
    (name) => !KNOWN_VARIABLE.test(name.slice("SLURM_".length)) && !script.includes(`${name}=`),
  );
  return [
    ...slurmWarnings(
      naming(
        unsupported,
        (list) => `These will fail in a pod: ${list}.${image ? " To run in a container, use --image." : ""}`,
      ),
      naming(
        ignored,
        (list) =>
          `srun ignores ${list}.${ignored.includes("--mpi") ? " Start MPI programs with mpirun." : ""}`,
      ),
      naming(
        activations.filter((line) => !isAmong(standIns, line)),
        (list) =>
          `A pod has your project's packages, but not your cluster's environments. Under \`set -e\`, add \`|| true\` to: ${list}.`,
      ),
    ),
    ...clusterFileWarnings(paths),
    ...slurmWarnings(
      naming(variables, (list) => `A pod does not set ${list}.`),
      nodes > 1 &&
        naming(
          matching(/^(\S+ -m |uv )?(pip3?|conda|apt-get) install/),
          (list) => `Outside srun, ${list} affects only worker 0. Use --with or --setup.`,
        ),
      nodes > 1 &&
        !words.some((word) => /\b(srun|mpirun|mpiexec)\b/.test(word)) &&
        `The script has no srun, so it uses only 1 of its ${nodes} workers.`,
    ),
    ...slurmNotes(
      naming(
        [...skippedLines, ...activations.filter((line) => isAmong(standIns, line))].filter(
          (line) => !isAmong(own, line),
        ),
        (list) =>
          `A pod has your project's packages, and skips environments that it lacks: ${list}. Add missing packages with --with.`,
      ),
      programs.some((program) => /^(module|ml)$/.test(program)) &&
        "`module` does nothing in a pod. Add missing software with --with, --apt or --image.",
    ),
  ];
}

async function filterAsync<Item>(
  items: readonly Item[],
  keeps: (item: Item) => Promise<boolean>,
): Promise<Item[]> {
  const kept = await Promise.all(items.map(keeps));
  return items.filter((_, at) => kept[at]);
}
