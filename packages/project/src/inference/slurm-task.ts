/**
 * Builds the task for a Slurm batch script. The script is uploaded unchanged: its directives become the task's resources,
 * and the pod's `dekuper-sbatch` gives it Slurm's variables and an `srun`.
 */

import {
  DekuperError,
  isVariableName,
  MIN_TRAINING_SIZE,
  SBATCH_COMMAND,
  shellQuote,
  slugify,
  type TaskFile,
  taskFileSchema,
} from "@dekuper/protocol";
import { sha256, stringToBytes } from "viem";
import { baseNameOf, joinPaths, normalizePath, relativePathFrom } from "../base/paths.ts";
import { interpreterPrefixFor, shebangOf } from "../command/interpreter.ts";
import { findReachableSources, isShellSource, type ProjectSource } from "../command/script-search.ts";
import { skippedActivations } from "../slurm/activations.ts";
import { allocationOf } from "../slurm/allocation.ts";
import {
  directiveError,
  invalidValueError,
  type JobArray,
  parseArray,
  parseMinutes,
  parseSize,
  readDirectives,
  signalOfDirective,
} from "../slurm/directives.ts";
import { directiveWarnings, type KnownPaths, scriptWarnings, slurmWarnings } from "../slurm/warnings.ts";
import { findEnvironmentUsage } from "./environments.ts";
import { type InferredTask, inferTask, type TaskRequest } from "./infer-task.ts";
import { readText } from "./packages/text.ts";

/** `command` is the script, relative to `folder`, with its arguments. */
export interface SlurmRequest extends TaskRequest {
  /** The user's flags. The caller applies them, and their directives are not read. */
  readonly duration?: string | undefined;
  readonly memory?: string | undefined;
  readonly after?: string | undefined;
}

export interface SlurmTask extends InferredTask {
  readonly array: JobArray | undefined;
}

/** Throws `INPUT_MISSING` if there is no such script, `PATH_INVALID` if it is not UTF-8, and `USAGE` if a directive is invalid. */
export async function inferSlurmTask(request: SlurmRequest): Promise<SlurmTask> {
  const {
    files,
    folder = "",
    command: [typed = ""],
  } = request;
  const path = normalizePath(joinPaths(folder, typed));
  const sources = await findReachableSources(files, "", folder, [path]);
  const script = sources[0]?.text;
  if (script === undefined)
    throw new DekuperError("INPUT_MISSING", `There is no script ${typed}.`, {
      details: { path: typed },
      hint: "Correct the path; it is relative to the folder in which you are.",
    });
  const directives = readDirectives((await readText(files, path)) ?? "");
  if (script.includes("\0"))
    throw new DekuperError("PATH_INVALID", `${path}:1: a shell cannot run a script in UTF-16.`, {
      hint: "Save the file with the encoding UTF-8.",
    });
  const values = new Map(
    [...directives.values].filter(([name]) => !(request.memory && name.startsWith("mem"))),
  );
  const allocation = allocationOf(values, request);
  const { nodes, gpu, cpu, memoryMiB } = allocation;
  const minutes = request.duration === undefined ? parseMinutes(values.get("time") ?? "0") : undefined;
  const scratchMiB = parseSize("tmp", values.get("tmp") ?? "0");
  const array = values.has("array") ? parseArray(values.get("array") ?? "") : undefined;
  const signal = signalOfDirective(values.get("signal") ?? "");
  const chdir = values.get("chdir");
  const located = chdir === undefined ? undefined : await files.locate?.(chdir, folder);
  const start = located?.exists ? located.path : undefined;

  const options = Object.entries({
    "job-name": values.get("job-name") ?? baseNameOf(path),
    ...allocation.options,
    ...Object.fromEntries(
      ["gpu-bind", "account", "partition", "qos"].map((name) => [name, values.get(name)]),
    ),
  }).flatMap(([name, value]) => (value === undefined ? [] : shellQuote(`--${name}=${value}`)));
  const submitFolder =
    start === undefined ? [] : [`SLURM_SUBMIT_DIR=${shellQuote(joinPaths("/input", folder))}`];
  const shell = sources.filter(isShellSource).map(({ text }) => text);
  const python = sources.filter((source) => !isShellSource(source)).map(({ text }) => text);
  const interpreter = interpreterOf(script, path);
  const skipped = skippedActivations(
    /^(ba)?sh$/.test(shebangOf(script)?.name ?? "bash") && shell[0] === script ? shell : [],
  );
  const inferred = await inferTask({
    ...request,
    ...(start !== undefined && {
      folder: start,
      command: request.command.with(0, relativePathFrom(start, path)),
    }),
    gpu,
    name: slugify(values.get("job-name") ?? "") || baseNameOf(path).replace(/\.\w+$/, ""),
    isNameChosen: values.has("job-name"),
    launcher: [...submitFolder, SBATCH_COMMAND, ...options, ...skipped.prefix, interpreter].join(" "),
  });

  const warnings = [
    ...inferred.warnings,
    ...slurmWarnings(
      minutes === 0 &&
        `${typed} sets no time limit, so the run gets ${inferred.file.resources.duration}. Change that with --duration.`,
      values.has("mem") &&
        memoryMiB === undefined &&
        "#SBATCH --mem=0 gets the default memory, not a whole machine's. Change that with --memory.",
      values.has("signal") &&
        signal === undefined &&
        `#SBATCH --signal=${values.get("signal")} is ignored, because a task cannot choose it. Use one such as USR1@90.`,
      chdir !== undefined &&
        start === undefined &&
        `#SBATCH --chdir is ignored, because ${chdir} is not in the project.`,
    ),
    ...directiveWarnings(directives, allocation, request.after),
    ...(await scriptWarnings(
      { script: shell.join("\n"), python: python.join("\n") },
      allocation,
      skipped,
      knownPathsOf(sources, request),
    )),
  ];
  const env = [
    ...exportedVariables(values.get("export") ?? ""),
    ...(array ? arrayVariables(array, script) : []),
  ];
  const file: TaskFile = {
    ...inferred.file,
    ...(nodes > 1 && { workers: checked("workers", taskFileSchema.shape.workers.safeParse(nodes)) }),
    resources: checked(
      "resources",
      taskFileSchema.shape.resources.safeParse({
        ...inferred.file.resources,
        ...(cpu && { cpu }),
        ...(memoryMiB && { memory: formatSize(memoryMiB) }),
        ...(scratchMiB && { storage: formatSize(scratchMiB + MIN_TRAINING_SIZE.storageMiB) }),
        ...(minutes && { duration: minutes % 60 === 0 ? `${minutes / 60}h` : `${minutes}m` }),
      }),
    ),
    ...(env.length > 0 && { env }),
    ...(signal && { signal }),
    inferred: {
      ...inferred.file.inferred,
      hasFile: false,
      warnings,
      commandText: ["sbatch", ...request.command.map(shellQuote)].join(" "),
    },
  };
  return { ...inferred, file, warnings, array };
}

function knownPathsOf(sources: readonly ProjectSource[], { files, folder = "" }: SlurmRequest): KnownPaths {
  const { uses } = findEnvironmentUsage(sources.filter(isShellSource), folder);
  return {
    standIns: uses.flatMap(({ typed, program, folders }) =>
      program === "activate" && folders.length > 0 ? typed : [],
    ),
    isInProject: async (path) =>
      (await files.locate?.(path.replace(/^\$\{?HOME\}?/, "~"), folder))?.path !== undefined,
  };
}

/** Drops `-l`, which only serves to define `module`: a login shell would reset PATH, and so lose srun and the packages. */
function interpreterOf(script: string, path: string): string {
  const { program = path.endsWith(".py") ? "python3" : "bash", options = [] } = shebangOf(script) ?? {};
  const kept = options
    .map((option) => option.replace(/^(-\w*)l/, "$1"))
    .filter((option) => !/^-(-login)?$/.test(option));
  // On most clusters, sh is bash.
  return interpreterPrefixFor(
    `#!/usr/bin/env ${[baseNameOf(program) === "sh" ? "bash" : program, ...kept].join(" ")}`,
  );
}

/** A name without a value would send one of the user's own variables, which takes their `--env`. */
function exportedVariables(value: string): string[] {
  const items = value.split(",").filter((item) => item.includes("="));
  const wrong = items.map((item) => item.replace(/=.*/s, "")).find((name) => !isVariableName(name));
  if (wrong !== undefined) throw invalidValueError("export", wrong, "the name of a variable");
  return items;
}

/** The array's id depends only on the script, so that repeating the command finds the trials that already run. */
function arrayVariables({ indexes, step }: JobArray, script: string): string[] {
  return Object.entries({
    JOB_ID: Number(sha256(stringToBytes(script)).slice(0, 8)),
    TASK_COUNT: indexes.length,
    TASK_MIN: indexes[0],
    TASK_MAX: indexes.at(-1),
    TASK_STEP: step,
  }).map(([name, value]) => `SLURM_ARRAY_${name}=${value}`);
}

const formatSize = (mib: number): string => (mib % 1024 === 0 ? `${mib / 1024}Gi` : `${mib}Mi`);

type ParseResult<Value> =
  | { readonly success: true; readonly data: Value }
  | {
      readonly success: false;
      readonly error: { readonly issues: readonly { path: PropertyKey[]; message: string }[] };
    };

function checked<Value>(field: string, result: ParseResult<Value>): Value {
  if (result.success) return result.data;
  const [issue] = result.error.issues;
  throw directiveError(`is out of range for ${issue?.path.join(".") || field}: ${issue?.message}.`);
}
