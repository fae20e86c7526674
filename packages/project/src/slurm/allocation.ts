/** Works out the workers, and the tasks on each, that a script's directives ask for. */

import { parseGpu, parseWorkers } from "@dekuper/protocol";
import { directiveError, invalidValueError, parseSize } from "./directives.ts";

type Values = ReadonlyMap<string, string>;

/** The user's flags, which win over the directives. */
interface ShapeFlags {
  readonly gpu?: string | undefined;
  readonly workers?: string | undefined;
}

export interface Allocation {
  readonly nodes: number;
  /** Each worker's resources. Undefined leaves them to Dekuper's defaults. */
  readonly gpu: string | undefined;
  readonly cpu: number | undefined;
  readonly memoryMiB: number | undefined;
  readonly tasksPerNode: number;
  /** True if the flags have changed the number of nodes or GPUs. */
  readonly isReshaped: boolean;
  /** The options from which the pod derives the job's variables and srun's defaults. */
  readonly options: Readonly<Record<string, number | undefined>>;
}

/** Without `--nodes`, a job's GPUs are spread over machines of this usual size. */
const GPUS_PER_MACHINE = 8;

export function allocationOf(values: Values, flags: ShapeFlags): Allocation {
  const asked = shapeOf(values);
  const nodes = flags.workers === undefined ? asked.nodes : parseWorkers(flags.workers).most;
  const gpus = flags.gpu === undefined ? asked.gpus : parseGpu(flags.gpu).count;
  const isReshaped = nodes !== asked.nodes || gpus !== asked.gpus;
  // A script with one task per GPU still has one per GPU after `--gpu`.
  const followsGpus =
    gpus > 0 && asked.tasksPerNode > 1 && asked.gpus > 0 && asked.gpus % asked.tasksPerNode === 0;
  const tasksPerNode = followsGpus ? Math.ceil((asked.tasksPerNode * gpus) / asked.gpus) : asked.tasksPerNode;

  const [cpusPerTask, cpusPerGpu] = [countOf(values, "cpus-per-task"), countOf(values, "cpus-per-gpu")];
  const namedCpus = Math.max(
    (cpusPerTask ?? 0) * tasksPerNode,
    (cpusPerGpu ?? 0) * gpus,
    countOf(values, "mincpus") ?? 0,
  );
  const cpus = Math.max(namedCpus, tasksPerNode);
  const sizes = ["mem", "mem-per-cpu", "mem-per-gpu"].map((name) => parseSize(name, values.get(name) ?? "0"));
  if (sizes.filter(Boolean).length > 1)
    throw directiveError("--mem, --mem-per-cpu and --mem-per-gpu exclude each other.");
  const [perNode = 0, perCpu = 0, perGpu = 0] = sizes;

  const hasTotal = asked.tasks !== undefined && !isReshaped && flags.workers === undefined;
  const hasPerNode = values.has("ntasks-per-node") || (asked.tasks !== undefined && !hasTotal);
  const isBound = values.has("gpus-per-task") || values.get("ntasks-per-gpu") === "1";
  const gpusPerTask =
    (!isReshaped && gpusOf(values, "gpus-per-task")?.count) || Math.floor(gpus / tasksPerNode);
  return {
    nodes,
    gpu: flags.gpu ?? gpuRequestOf(gpus, asked.model),
    cpu: namedCpus > 0 || (gpus === 0 && cpus > 1) ? cpus : undefined,
    memoryMiB: perNode || perCpu * cpus || perGpu * gpus || undefined,
    tasksPerNode,
    isReshaped,
    options: {
      ntasks: hasTotal ? asked.tasks : undefined,
      "ntasks-per-node": hasPerNode ? tasksPerNode : undefined,
      "cpus-per-task": cpusPerTask,
      "cpus-per-gpu": cpusPerGpu,
      gpus: values.has("gpus") ? gpus * nodes : undefined,
      "gpus-per-node": values.has("gpus-per-node") ? gpus : undefined,
      "gpus-per-task": isBound ? gpusPerTask : undefined,
      "mem-per-cpu": perCpu || undefined,
      "mem-per-gpu": perGpu || undefined,
    },
  };
}

interface Shape {
  readonly nodes: number;
  /** The total, unless it follows from the number of nodes. */
  readonly tasks: number | undefined;
  readonly tasksPerNode: number;
  readonly gpus: number;
  readonly model: string | undefined;
}

function shapeOf(values: Values): Shape {
  const [total, perTask] = [gpusOf(values, "gpus"), gpusOf(values, "gpus-per-task")];
  const perNode = gpusOf(values, "gpus-per-node") ?? gpusOf(values, "gres");
  const [mostPerNode, tasksPerGpu] = [countOf(values, "ntasks-per-node"), countOf(values, "ntasks-per-gpu")];
  const named =
    countOf(values, "ntasks") ??
    (total?.count && perTask?.count ? Math.ceil(total.count / perTask.count) : undefined);
  const allGpus =
    total?.count ?? Math.ceil((named ?? 0) * (perTask?.count ?? (tasksPerGpu ? 1 / tasksPerGpu : 0)));
  const needed = named && mostPerNode ? named / mostPerNode : allGpus / (perNode?.count || GPUS_PER_MACHINE);
  const nodes = Math.min(
    countOf(values, "nodes") ?? Math.max(1, Math.ceil(needed)),
    named ?? Number.POSITIVE_INFINITY,
  );
  const ownGpus = perNode?.count ?? Math.ceil(allGpus / nodes);
  const tasks = named ?? (nodes * ownGpus * (tasksPerGpu ?? 0) || undefined);
  const tasksPerNode = tasks === undefined ? (mostPerNode ?? 1) : Math.ceil(tasks / nodes);
  const gpus = Math.max(ownGpus, tasksPerNode * (perTask?.count ?? 0));
  return { nodes, tasks, tasksPerNode, gpus, model: perNode?.model ?? total?.model ?? perTask?.model };
}

/** For a range of nodes, returns its lower end. */
function countOf(values: Values, option: string): number | undefined {
  const value = values.get(option);
  if (value === undefined) return undefined;
  const count = option === "nodes" ? value.replace(/-\d+$/, "") : value;
  if (!/^0*[1-9]\d{0,3}$/.test(count)) throw invalidValueError(option, value, "a number from 1 to 9999");
  return Number(count);
}

export const isGpuResource = (resource: string): boolean => /^(gres[:/])?gpu(:|$)/.test(resource);

function gpusOf(values: Values, option: string): { count: number; model: string | undefined } | undefined {
  const value = values.get(option);
  const all = value?.split(",") ?? [];
  const kinds =
    option === "gres" ? all.filter(isGpuResource).map((one) => one.replace(/^.*?gpu:?/, "") || "1") : all;
  if (value === undefined || kinds.length === 0) return undefined;
  const match = /^(?:([\w.-]+):)?(\d{1,3})$|^(\w[\w.-]*)$/.exec(kinds.join());
  if (match === null)
    throw invalidValueError(
      option,
      value,
      `one kind of GPU, such as ${option === "gres" ? "gpu:" : ""}a100:2`,
    );
  return { count: Number(match[2] ?? 1), model: match[1] ?? match[3] };
}

function gpuRequestOf(count: number, model: string | undefined): string | undefined {
  if (count === 0) return undefined;
  const request =
    model === undefined ? String(count) : `${count}x ${model.toUpperCase().replaceAll("_", " ")}`;
  try {
    if (parseGpu(request).count === count) return request;
  } catch {
    // A cluster may call its GPUs anything, such as `volta`.
  }
  throw directiveError(
    `asks for ${count} of ${model ?? "any GPU"} on each node, which the market does not know.`,
    "Choose the GPUs with a flag, such as --gpu A100:2. `dekuper gpus` lists them.",
  );
}
