/**
 * Detects whether a task will use all the GPUs and workers it pays for. The command and its scripts are searched for a
 * launcher such as `torchrun`, or for a library that starts its own processes. This is only pattern matching, so there is
 * no finding if the command runs anything that cannot be inspected.
 */
import type { SourceFolder, TaskSpec, TaskWarning } from "@dekuper/protocol";
import { commandsIn } from "../base/inline-scripts.ts";
import { argumentsOf, parseShell, type SimpleCommand } from "../base/shell-syntax.ts";
import { importsDekuperTorch, readCommandSources, readReferencedScripts } from "./sources.ts";
import type { TaskCommand } from "./task-command.ts";

/** Strips comment lines and docstrings from a script. They often contain usage examples that would match by mistake. */
export const withoutCommentLines = (script: string): string =>
  script.replace(/^[ \t]*(?:#.*|r?("""|''')[\s\S]*?\1)/gm, "");

const importPattern = (names: string): RegExp =>
  new RegExp(`^[ \\t]*(?:from|import)[ \\t]+(?:[\\w.]+(?: as \\w+)?, *)*(?:${names})\\b`, "m");

const TORCH_IMPORT = importPattern("torch|transformers|accelerate|trl");
const LIGHTNING_IMPORT = importPattern("lightning|pytorch_lightning|lightning_fabric");
const HUGGING_FACE_IMPORT = importPattern("transformers|trl");
const SPAWNS_PROCESSES =
  /\b(?:mp|multiprocessing)\.(?:spawn|start_processes)\b|^\s*from torch\.multiprocessing import .*\bspawn\b|\b(?:notebook_launcher|elastic_launch|TorchTrainer|ray\.init)\(|\bdevice_map["']?\s*[=:]\s*["'](?:auto|balanced)/m;

/** Tells whether a script starts its own processes, or spreads one model over all GPUs. */
export const parallelizesItself = (code: string): boolean =>
  SPAWNS_PROCESSES.test(code) ||
  (LIGHTNING_IMPORT.test(code) && /Trainer\b|\bFabric\(|\bLightningCLI\b/.test(code));
/** Returns true if a script joins a process group, and so expects a launcher such as `torchrun`. */
export const joinsProcessGroup = (code: string): boolean =>
  /\b(?:init_process_group|init_device_mesh|deepspeed\.initialize)\(/.test(code);
const hasTrainer = (code: string): boolean => HUGGING_FACE_IMPORT.test(code) && /Trainer\(/.test(code);
/** Returns true if a script can run either as a single process or under a distributed launcher. */
export const mayJoinProcessGroup = (code: string): boolean =>
  /\bAccelerator\(/.test(code) || hasTrainer(code) || importsDekuperTorch(code);

const LAUNCHER =
  /\b(?:torchrun|torch\.distributed\.(?:run|launch)|accelerate[ .-](?:commands\.)?launch|mpirun|mpiexec|horovodrun)\b/;
/** Matches imports of libraries that can use several GPUs or workers without a launcher. */
const MULTI_GPU_LIBRARY_IMPORT = importPattern(
  "lightning|pytorch_lightning|lightning_fabric|jax|flax|ray|tensorflow|keras|vllm|sglang|ultralytics|detectron2|fastai|composer|ignite|dask|submitit|monarch",
);
/** Signs that a script without a process group uses more than its first GPU. */
const SELECTS_GPUS =
  /\bdevice_map\b|\bdevice_count\(|\bset_device\(|cuda:(?!0\b)|\.(?:cuda|to)\([1-9]|\.cuda\([a-z]|["']cuda["'], *[1-9a-z]|\bdevice_ids\b|\bdata_parallel\(|\b(?:subprocess\.|os\.system\(|Process\(|Pool\(|PoolExecutor\()/;
const USES_MULTIPLE_GPUS = /\bDataParallel\(|\bProcess\(/;
/** Signs that the code divides the work among the workers by rank. */
const READS_NODE_RANK =
  /NODE_RANK|NODE_IPS|NNODES|DEKUPER_PROVIDER|\bgethostname\(|\bworker-\d|\b(?:torchft|hivemind)\b/;

const COMMAND_PREFIX = /^(?:exec|time|env|nice|\w+=.*)$/;
/** Programs that do no GPU computation. */
const NON_GPU_PROGRAMS =
  /^(?:cd|set|export|source|\.|echo|printf|mkdir|cp|mv|rm|ln|ls|cat|tee|tar|unzip|wget|curl|git|pip3?|nvidia-smi|date|pwd|true|test|\[|fi|done|\})$/;

export type Spread = { readonly resources: { readonly gpus: number } } & Pick<
  TaskSpec,
  "workers" | "providers" | "minProviders" | "shareBytes"
>;

/** The code that a command runs, without comments. */
interface Code {
  /** The command and its shell scripts. */
  readonly shell: string;
  /** All scripts that the command reaches. */
  readonly code: string;
}

/** Finds GPUs that would stay idle, and workers that would not train together. `written` is a translated file's own command. */
export async function launcherFindings(
  command: TaskCommand,
  written: string | undefined,
  spec: Spread,
  inputs: SourceFolder | undefined,
): Promise<TaskWarning[]> {
  if (spec.resources.gpus < 2 && spec.workers < 2) return [];
  const text = written ?? command.text;
  const shellScripts = (await readReferencedScripts(text, inputs)).filter(({ path }) => path.endsWith(".sh"));
  const shell = [text, ...shellScripts.map((script) => script.text)].map(withoutCommentLines).join("\n");
  const code = (await readCommandSources({ text, words: [] }, inputs)).map(withoutCommentLines).join("\n");
  return runsOnlyOwnPython(shell, inputs?.files ?? [], shellScripts)
    ? missingLauncherFindings({ shell, code }, spec)
    : torchrunFindings({ shell, code }, spec);
}

/** Signs that a script itself synchronizes training across providers. */
const SYNCS_ACROSS_PROVIDERS = /\bDEKUPER_PROVIDERS?\b|\b(?:torchft|hivemind)/;

/** Without options, torchrun starts one process group at each provider. With those for one machine, it starts one on each worker. */
function torchrunFindings(
  { shell, code }: Code,
  { workers, providers, minProviders, shareBytes }: Spread,
): TaskWarning[] {
  const isJoined = SYNCS_ACROSS_PROVIDERS.test(shell + code) || importsDekuperTorch(code);
  // A script that is not here may join them, and workers with split inputs are meant to work apart.
  if (workers < 2 || !TORCH_IMPORT.test(code) || isJoined || shareBytes !== undefined) return [];
  const calls = commandsIn(shell).flatMap(torchrunOptionsOf);
  // A script may choose between several calls, and a shell variable in place of an option could expand to `--nnodes`.
  if (
    calls.length === 0 ||
    calls.some((options) => /--nnodes[= ](?!1( |$))|(?<!--[\w-]{1,32})(^| )\$/.test(options))
  )
    return [];
  if ((providers ?? minProviders) !== undefined) {
    const message =
      "command: a plain `torchrun` trains a separate model at each provider. `dekuper.torch` joins them in two lines. On a fast connection, you can instead write `torchrun --nnodes $NNODES --node-rank $NODE_RANK --master-addr $MASTER_ADDR train.py`.";
    return [{ kind: "separate-models", message }];
  }
  const alone = calls.map((options) => /--standalone|--nnodes[= ]1/.exec(options)?.[0]);
  if (alone.includes(undefined) || READS_NODE_RANK.test(shell + code)) return [];
  const message = `command: with \`${alone[0]}\`, each of the ${workers} workers trains a separate model. Without that option, \`torchrun\` joins them.`;
  return [{ kind: "separate-models", message }];
}

/** Returns the options before the script if a command starts torchrun, and otherwise nothing. */
function torchrunOptionsOf(command: SimpleCommand): string[] {
  const words = argumentsOf(command).map(({ text }) => text);
  if (/^(echo|printf|which|type|command|pip3?)$/.test(words[0] ?? "")) return [];
  const at = words.findIndex((word) => /(^|\/)torchrun$|^(-m)?torch\.distributed\.(run|launch)$/.test(word));
  if (at < 0) return [];
  const rest = words.slice(at + 1);
  const script = rest.findIndex((word) => word.endsWith(".py"));
  return [rest.slice(0, script < 0 ? undefined : script).join(" ")];
}

function missingLauncherFindings({ shell, code }: Code, spec: Spread): TaskWarning[] {
  const { workers, providers = 1, shareBytes } = spec;
  const { gpus } = spec.resources;
  if (!TORCH_IMPORT.test(code)) return [];
  if (LAUNCHER.test(code) || MULTI_GPU_LIBRARY_IMPORT.test(code) || parallelizesItself(code)) return [];
  const canJoin = joinsProcessGroup(code) || mayJoinProcessGroup(code);
  // Without a launcher, Hugging Face's Trainer uses DataParallel.
  const usesAllGpus =
    USES_MULTIPLE_GPUS.test(code) ||
    hasTrainer(code) ||
    (!joinsProcessGroup(code) && SELECTS_GPUS.test(code));
  const isIdle = gpus > 1 && !usesAllGpus;
  const isRepeated =
    workers > 1 &&
    shareBytes === undefined &&
    !READS_NODE_RANK.test(shell + code) &&
    !importsDekuperTorch(code);
  if (!isIdle && !isRepeated) return [];
  if (isRepeated && providers > 1) {
    const remedy = `\`dekuper.torch\` joins them in two lines${isIdle || workers > providers ? ", with `torchrun` for each provider's processes" : ""}.`;
    const message = `command: the ${providers} providers train separate models. ${remedy}`;
    return [{ kind: "separate-models", message }];
  }
  const faults = [
    isIdle && `it uses 1 of ${workers > 1 ? "each worker's" : "its"} ${gpus} GPUs`,
    isRepeated && `the ${workers} workers do not train together`,
  ].filter(Boolean);
  const remedy = canJoin
    ? "Start the script with `torchrun`."
    : `Order one ${isIdle ? "GPU" : "worker"}, or use DistributedDataParallel and \`torchrun\`.`;
  const message = `command: without a launcher, ${faults.join(", and ")}. ${remedy}`;
  return [{ kind: isRepeated ? "separate-models" : "idle-gpus", message }];
}

/** Returns true if a shell script runs the project's Python scripts sequentially, and nothing else that could use GPUs. */
function runsOnlyOwnPython(
  shell: string,
  files: readonly { readonly path: string }[],
  shellScripts: typeof files,
): boolean {
  const has = (some: typeof files, name = ""): boolean => {
    const end = `/${name.replace(/^(?:\/input\/|(?:\.\.?\/)+)/, "")}`;
    return some.some(({ path }) => `/${path}`.endsWith(end));
  };
  return parseShell(shell).commands.every((command) => {
    const all = argumentsOf(command).map(({ text }) => text);
    const start = /^(?:uv|poetry)$/.test(all[0] ?? "") && all[1] === "run" ? all.slice(2) : all;
    const [program, ...rest] = start.filter(
      (_, at) => !start.slice(0, at + 1).every((w) => COMMAND_PREFIX.test(w)),
    );
    if (command.end === "&") return false;
    if (program === undefined || NON_GPU_PROGRAMS.test(program)) return true;
    const first = rest.find((word) => !word.startsWith("-"));
    if (/^(?:ba)?sh$/.test(program)) return has(shellScripts, first);
    if (!/(?:^|\/)python[\d.]*$/.test(program))
      return has(program.endsWith(".py") ? files : shellScripts, program);
    if (first === undefined || !rest.slice(0, rest.indexOf(first)).includes("-m")) return has(files, first);
    const module = first.replaceAll(".", "/");
    return first === "pip" || has(files, `${module}.py`) || has(files, `${module}/__main__.py`);
  });
}

/** Chooses the program that starts a Python script on `gpus` GPUs. `script` may include the source of imported modules. */
export function choosePythonLauncher(script: string, gpus: number): "python3" | "torchrun" {
  const code = withoutCommentLines(script);
  const isDistributed = (gpus > 0 && joinsProcessGroup(code)) || (gpus > 1 && mayJoinProcessGroup(code));
  return isDistributed && !parallelizesItself(code) ? "torchrun" : "python3";
}
