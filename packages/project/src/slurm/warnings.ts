/** Names what a batch script would silently do otherwise than on a Slurm cluster. A line that fails is explained afterwards. */

import type { TaskWarning } from "@dekuper/protocol";
import { argumentsOf, parseShell } from "../base/shell-syntax.ts";
import type { SkippedActivations } from "./activations.ts";
import { type Allocation, isGpuResource } from "./allocation.ts";
import type { Directives } from "./directives.ts";
import { APPLIED_SBATCH_OPTIONS } from "./options.ts";
import { CONSEQUENTIAL_SRUN_OPTIONS, stepsIn } from "./srun.ts";

type Sentence = string | false | undefined;

const toWarnings = (kind: string, sentences: readonly Sentence[]): TaskWarning[] =>
  sentences.flatMap((message) => (message ? { kind, message: message.replace(/\p{C}/gu, "?") } : []));
export const slurmWarnings = (...sentences: Sentence[]): TaskWarning[] => toWarnings("translated", sentences);
export const slurmNotes = (...sentences: Sentence[]): TaskWarning[] => toWarnings("project-note", sentences);

/** Completes a sentence with a list, unless that is empty. */
const naming = (items: readonly (string | number)[], sentence: (list: string) => string): Sentence =>
  items.length > 0 && sentence([...new Set(items)].join(", "));

/** The ignored options without which a job would start too early, each with the remedy. */
const START_OPTIONS: ReadonlyMap<string, string> = new Map([
  ["dependency", "To wait for a run and start with its files, add --after RUN."],
  ["begin", "Remove the line, and launch the run when it is due."],
  ["hold", "Remove the line, and launch the run when it is due."],
]);

/** `after` is the run that the user has named to wait for. */
export function directiveWarnings(
  { values, unknown, skippedLines }: Directives,
  { gpu, nodes, tasksPerNode, isReshaped }: Allocation,
  after: string | undefined,
): TaskWarning[] {
  const unused = [...values.keys()].filter(
    (name) => !APPLIED_SBATCH_OPTIONS.some((entry) => entry.replace("=", "") === name),
  );
  const resources =
    values
      .get("gres")
      ?.split(",")
      .filter((one) => !isGpuResource(one)) ?? [];
  // A second run of one name is never launched unasked, which is what `singleton` is for.
  const isDependencyMet = after !== undefined || values.get("dependency") === "singleton";
  const early = unused.filter(
    (name) => START_OPTIONS.has(name) && !(name === "dependency" && isDependencyMet),
  );
  const ignored = [
    ...unused.flatMap((name) => (START_OPTIONS.has(name) ? [] : `--${name}`)),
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
    ...toWarnings(
      "setting-ignored",
      early.map(
        (name) => `#SBATCH --${name} is ignored, so the run would start at once. ${START_OPTIONS.get(name)}`,
      ),
    ),
    ...slurmWarnings(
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

const STARTS_OTHER_WORKERS = /\b(srun|mpirun|mpiexec|horovodrun)\b/;
/** The variables that agent/internal/slurm and the daemon set, without `SLURM_`. Some need their option, as in Slurm. */
const KNOWN_VARIABLE =
  /^(ARRAY_\w+|JOB_?ID|JOB_(NAME|NODELIST|NUM_NODES|CPUS_PER_NODE|GPUS|ACCOUNT|PARTITION|QOS|START_TIME)|NODELIST|NNODES|NTASKS|NPROCS|N?TASKS_PER_NODE|(PROC|LOCAL|NODE|STEP_?)ID|GTIDS|[CG]PUS_ON_NODE|CPUS_PER_(TASK|GPU)|GPUS(_PER_(NODE|TASK))?|GPU_BIND|MEM_PER_\w+|SUBMIT_(DIR|HOST)|CLUSTER_NAME|RESTART_COUNT|TMPDIR|TASK_PID|STEP_(NUM_\w+|NODELIST|TASKS_PER_NODE|GPUS)|LAUNCH_NODE_IPADDR|SRUN_COMM_HOST)$/;

/** What a pod has of the paths in a batch script. */
export interface KnownPaths {
  /** The activation scripts that get a stand-in, as typed. */
  readonly standIns: readonly string[];
  /** Tells whether a path lies in the project. */
  readonly isInProject: (path: string) => Promise<boolean>;
}

/** `script` has the text of the batch script, and of the shell scripts that it starts. `python` has that of its other code. */
export async function scriptWarnings(
  { script, python }: { readonly script: string; readonly python: string },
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
  const ignored = steps.flatMap(({ values }) =>
    CONSEQUENTIAL_SRUN_OPTIONS.flatMap((name) => (values.has(name) ? `--${name}` : [])),
  );
  const activations = matching(/^(conda|mamba|micromamba) activate|^(source|\.) \S*(activate|conda\.sh)\b/);
  const words = commands.flatMap((command) => command.words.map(({ text }) => text));
  const variables = (words.join(" ").match(/(?<=\$\{?)SLURM_\w+/g) ?? []).filter(
    (name) => !KNOWN_VARIABLE.test(name.slice("SLURM_".length)) && !script.includes(`${name}=`),
  );
  return [
    ...slurmWarnings(
      naming(
        ignored,
        (list) =>
          `srun ignores ${list}.${ignored.includes("--mpi") ? " Start MPI programs with mpirun." : ""}`,
      ),
      naming(variables, (list) => `A pod does not set ${list}.`),
      nodes > 1 &&
        naming(
          matching(/^(\S+ -m |uv )?(pip3?|conda|apt-get) install/),
          (list) => `Outside srun, ${list} affects only worker 0. Use --with or --setup.`,
        ),
    ),
    ...toWarnings("idle-gpus", [
      nodes > 1 &&
        !STARTS_OTHER_WORKERS.test(words.join(" ")) &&
        !STARTS_OTHER_WORKERS.test(python) &&
        `The script has no srun, so it uses only 1 of its ${nodes} workers. Start the program with srun.`,
    ]),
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
