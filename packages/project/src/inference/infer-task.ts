/**
 * Lets a user run a project without writing a task file. Starting from the command they would type locally, it follows the
 * scripts and imports to work out which files to upload, which packages to install, which hosts to allow, and whether to
 * use `torchrun`. Files are only read through `ProjectFiles`, so it also works in a browser.
 */

import {
  DekuperError,
  invalidFieldError,
  parseGpu,
  parseTaskFile,
  parseWorkers,
  shellQuote,
  suggestResources,
  type TaskFile,
  type TaskWarning,
} from "@dekuper/protocol";
import {
  baseNameOf,
  folderAndAncestors,
  folderOf,
  joinPaths,
  normalizePath,
  relativePathFrom,
} from "../base/paths.ts";
import type { ProjectFiles } from "../base/project-files.ts";
import {
  commandTextOf,
  MAX_COMMAND_LENGTH,
  PAPERMILL_OPTIONS,
  quotedArgument,
} from "../command/command-text.ts";
import { interpreterPrefixFor } from "../command/interpreter.ts";
import { choosePythonLauncher } from "../command/launcher.ts";
import { possibleNetworkIn } from "../command/possible-network.ts";
import {
  findReachableSources,
  isShellSource,
  type ProjectSource,
  SCRIPT_EXTENSION,
} from "../command/script-search.ts";
import { planInstallation } from "./packages/installation.ts";
import { isOutside, uploadedPathOf } from "./packages/local-paths.ts";
import type { PackageRequests } from "./packages/requested-packages.ts";
import {
  type CommandPaths,
  gitIgnoredInputWarnings,
  resolveCommandPaths,
  resolveListedPaths,
} from "./typed-paths.ts";

/** A project, and the command that the user would type to run it locally. */
export interface TaskRequest {
  /** The project's files. In Node.js, use `projectFiles` from `@dekuper/client/node`. */
  readonly files: ProjectFiles;
  /** Any command, such as `["torchrun", "-m", "pkg.train"]`, or a script or notebook with its arguments. */
  readonly command: readonly string[];
  /** The command's working folder within the project. Default: the root. */
  readonly folder?: string | undefined;
  /** The GPUs to request, such as `H100` or `8x H100`. Default: none. */
  readonly gpu?: string | undefined;
  /** The number of workers, such as `4` or `2-8`. Only used to choose the launcher; it is not written to the task. */
  readonly workers?: string | undefined;
  /** @internal The market's image names. If none is for PyTorch, a shell script gets the `batch` template and no packages. */
  readonly images?: readonly string[] | undefined;
  /** @internal The task's name. Default: the name of the script, module or program. */
  readonly name?: string | undefined;
  /** @internal True if `name` is the user's own choice. */
  readonly isNameChosen?: boolean | undefined;
  /** @internal The task file's folder, which input paths are relative to. Default: the root. */
  readonly taskFolder?: string | undefined;
  /** @internal Set if the root is not a project folder. Only the files that the command names or imports are then uploaded. */
  readonly isLoose?: boolean | undefined;
  /** @internal Packages to install in addition to the project's. */
  readonly extra?: readonly string[] | undefined;
  /** @internal Shell code that starts the command's first word, which is then a script whatever its name. */
  readonly launcher?: string | undefined;
  /** @internal The packages and extras that the user asks for. */
  readonly requested?: PackageRequests | undefined;
  /** @internal Set if each item of `command` is the shell line of one job. The task's command is then a placeholder. */
  readonly isList?: boolean | undefined;
  /** @internal Variables that the arguments may refer to, such as those of a sweep. */
  readonly variables?: readonly string[] | undefined;
}

/** The result of `inferTask`. The same warnings also appear in the plan for `file`. */
export interface InferredTask {
  /** The task, as if parsed from a task file in the project's root. */
  readonly file: TaskFile;
  /** Ways in which the run will differ from running the command locally. */
  readonly warnings: readonly TaskWarning[];
  /** @internal For a list, its lines with the project's paths rewritten for the pod. */
  readonly commands?: readonly string[] | undefined;
}

/**
 * Builds a task from a project and a command, by inferring the files to upload, the packages to install, the hosts to
 * allow and the launcher. It does not order anything.
 *
 * @throws `INPUT_MISSING` if the command starts with a script that does not exist; `USAGE` if it is empty
 *
 * @example
 * const { file } = await inferTask({ files: projectFiles("."), command: ["train.py", "--lr", "3e-4"], gpu: "H100" });
 * await dekuper.run("task.yaml", { file });
 */
export async function inferTask(request: TaskRequest): Promise<InferredTask> {
  const { files, folder = "", gpu, extra = [], variables = [], isList } = request;
  const [first = ""] = request.command;
  if (first.trim() === "") throw new DekuperError("USAGE", "The command is empty.");
  const length = isList ? 0 : request.command.join(" ").length;
  if (length > MAX_COMMAND_LENGTH)
    throw invalidFieldError(
      "command",
      "too long a text",
      `at most ${MAX_COMMAND_LENGTH} characters; move it into a file`,
    );
  const requested = parseGpu(gpu ?? 0);
  const isScript = !isList && (request.launcher || SCRIPT_EXTENSION.test(first));
  const script = isScript ? await resolveScript(request) : undefined;
  const typed =
    script === undefined ? request.command : request.command.with(0, relativePathFrom(folder, script));
  const paths = await (isList ? resolveListedPaths : resolveCommandPaths)(files, typed, folder);
  const text = isList ? paths.words.join("\n") : commandTextOf(paths.words, variables);
  const sources = await findReachableSources(files, text, folder, script === undefined ? [] : [script]);
  const main = sources[0]?.path;
  const command =
    script === undefined ? text : startCommandOf(script, paths.words, sources, requested.count, request);
  const starts = [main === undefined ? folder : folderOf(main), folder];
  const isBare =
    request.images?.includes("torch") === false && script !== undefined && isShellSource({ path: script });
  const installation = await planInstallation({
    files,
    folders: isBare
      ? []
      : [...new Set(starts.flatMap(folderAndAncestors))].sort((one, other) => depthOf(other) - depthOf(one)),
    script: main?.endsWith(".py") ? main : undefined,
    sources: isBare ? [] : sources,
    command,
    extra: [...extra, ...(script?.endsWith(".ipynb") ? ["papermill", "ipykernel"] : [])],
    gpus: requested.count,
    indexHosts: files.indexHosts,
    requested: request.requested,
    folder,
  });
  const { cuda, capability } = installation;
  const downloads = possibleNetworkIn([command, ...sources.map(({ text }) => text)], installation.network);
  const network = downloads.includes("*") ? downloads : [...installation.network, ...downloads];
  const installed = await Promise.all(
    (installation.paths ?? [])
      .filter((path) => !isOutside(path))
      .map(async (path) => ({
        path,
        isIgnored: (await files.locate?.(path, ""))?.isIgnored === true,
      })),
  );
  const uploaded = { ...paths, named: [...paths.named, ...installed] };
  // The line break makes the `cd` hold for all of a line, whatever operators it has.
  const started = isList ? "$SWEEP_ARGS\n" : command;
  const fields = {
    template: isBare ? "batch" : "pytorch",
    setup: installation.setup,
    command: folder === "" ? started : prefixWithCd(folder, started),
    inputs: inferInputs(request, uploaded, sources, installation.paths?.filter(isOutside) ?? []),
    network: network.length > 0 ? network : undefined,
    resources:
      requested.count > 0 ? { gpu, cuda, capability, duration: "1h" } : suggestResources(requested, []),
  };
  const warnings = [
    ...paths.warnings,
    ...(request.isLoose ? [] : gitIgnoredInputWarnings(uploaded)),
    ...installation.warnings,
  ];
  const file = parseTaskFile(
    JSON.stringify(fields),
    "the command",
    request.name ?? defaultTaskName(main, typed),
  );
  return {
    file: {
      ...file,
      inferred: {
        hasFile: false,
        warnings,
        ...(!request.isNameChosen && { name: file.name }),
        ...(request.requested && { hasRequestedPackages: true }),
      },
    },
    warnings,
    ...(isList && { commands: paths.words }),
  };
}

const depthOf = (folder: string): number => folderAndAncestors(folder).length;

async function resolveScript({
  files,
  command: [typed = ""],
  folder = "",
}: TaskRequest): Promise<string | undefined> {
  const path = files.locate
    ? (await files.locate(typed, folder)).path
    : normalizePath(joinPaths(folder, typed));
  if (path !== undefined && (await files.read(path, 0)) !== undefined) return path;
  if (/\s/.test(typed)) return undefined; // a whole command, such as `python3 train.py`
  throw new DekuperError("INPUT_MISSING", `There is no script ${typed}.`, {
    details: { path: typed },
    hint: "Correct the path; it is relative to the folder in which you are.",
  });
}

/** Returns the command that starts a script or a notebook. */
function startCommandOf(
  script: string,
  words: readonly string[],
  sources: readonly ProjectSource[],
  gpus: number,
  { folder = "", workers = "1", variables = [], launcher }: TaskRequest,
): string {
  const [{ text = "" } = {}] = sources;
  const args = words.slice(1).map((word) => quotedArgument(word, variables));
  const start = (program: string, ...more: string[]): string =>
    [program, shellQuote(relativePathFrom(folder, script).replace(/^-/, "./-")), ...more, ...args].join(" ");
  if (launcher !== undefined) return start(launcher);
  if (script.endsWith(".sh")) return start(interpreterPrefixFor(text));
  if (script.endsWith(".ipynb")) {
    // Jupyter starts a notebook in its own folder.
    const own =
      folderOf(script) === folder ? [] : ["--cwd", shellQuote(relativePathFrom(folder, folderOf(script)))];
    return start("papermill", shellQuote(`/output/${baseNameOf(script)}`), ...own, PAPERMILL_OPTIONS);
  }
  const pods = parseWorkers(workers).most;
  const processes = pods > 1 ? pods * Math.max(1, gpus) : gpus;
  // With a single process, a launcher is needed only if the main script itself joins a process group.
  return start(
    choosePythonLauncher(processes > 1 ? sources.map(({ text }) => text).join("\n") : text, processes),
  );
}

function prefixWithCd(folder: string, command: string): string {
  const change = `cd ${shellQuote(folder.startsWith("-") ? `./${folder}` : folder)}`;
  return /[\n;&]|\|\|/.test(command.replace(/'[^']*'|"[^"]*"/g, ""))
    ? `${change} || exit\n${command}`
    : `${change} && ${command}`;
}

function inferInputs(
  { taskFolder = "", isLoose }: TaskRequest,
  { named }: CommandPaths,
  sources: readonly ProjectSource[],
  outside: readonly string[],
): unknown[] | undefined {
  // A package next to a standalone script is uploaded in full, including its data files.
  const own = folderOf(sources[0]?.path ?? "");
  const code = sources.map(({ path }) => {
    const [top = ""] = relativePathFrom(own, path).split("/");
    return top === ".." ? path : joinPaths(own, top);
  });
  const paths = isLoose
    ? [...code, ...named.map(({ path }) => path)]
    : ["", ...named.flatMap(({ path, isIgnored }) => (isIgnored ? path : []))];
  const all = new Set(paths);
  const inputs = [...all]
    .filter((path) => !folderAndAncestors(folderOf(path)).some((other) => other !== "" && all.has(other)))
    .map((path) => {
      const from = relativePathFrom(taskFolder, path);
      return taskFolder === "" && !path.includes("/") ? from : { from, to: path || "." };
    });
  inputs.push(
    ...outside.map((path) => ({ from: relativePathFrom(taskFolder, path), to: uploadedPathOf(path) })),
  );
  return inputs.length > 0 ? inputs : undefined;
}

/** Words to skip when looking for the program's name: variable assignments, options and wrappers. */
const COMMAND_PREFIX = /^(\w+=|-|(uv|poetry|conda|run|env|time|nohup)$)/;

function defaultTaskName(main: string | undefined, words: readonly string[]): string {
  const program =
    words.flatMap((word) => word.trim().split(/\s+/)).find((word) => !COMMAND_PREFIX.test(word)) ?? "";
  const path = main?.replace(/\/__(main|init)__\.py$/, "") ?? program;
  return baseNameOf(path).replace(SCRIPT_EXTENSION, "").slice(0, 48);
}
