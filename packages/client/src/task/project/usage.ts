/** Collects what a task's command runs and reads, for comparison with the user's machine and a lab's shared folders. */

import type { SourceFolder } from "@dekuper/protocol";
import { baseNameOf, folderOf } from "../../base/paths.ts";
import { argumentsOf, parseShell } from "../../base/shell-syntax.ts";
import { isShellSource, MAX_SOURCE_BYTES, type ProjectSource } from "../command/script-search.ts";
import { readShellScripts } from "../command/shell-scripts.ts";
import { findCommandSources } from "../command/sources.ts";
import { isStdlibModule } from "./packages/import-names.ts";

export interface Usage {
  /** The command, then the code that it reaches and the settings files that either names. Comment lines are removed. */
  readonly sources: readonly ProjectSource[];
  /** The top-level modules that the code imports, apart from Python's own. */
  readonly modules: ReadonlySet<string>;
  /** The programs and modules, under each name by which they look for settings. */
  readonly tools: ReadonlySet<string>;
}

/** The `path` of the command among the sources. */
export const COMMAND = "The command";
export const SETTINGS_EXTENSION = /\.(ya?ml|json|toml|cfg|conf|config|ini|gin)$/;
const MAX_SETTINGS_FILES = 50;

/** Programs whose settings concern this machine or an interactive session. The installer looks after package managers. */
const LOCAL_TOOLS =
  /^((ba|z|da)?sh|env|ls|grep|less|time|test|local|cache|config|data|git|ssh|ipython|jupyter|tmux|screen|python[\d.]*|pip3?|uv|conda|mamba|poetry|npm|node|dekuper)$/;
/** Tools that read settings under the name of their vendor or of a library below them. */
const OTHER_NAMES: readonly (readonly [RegExp, ...string[]])[] = [
  [
    /^(torch|torchrun|accelerate|deepspeed|(pytorch_)?lightning)$/,
    "torch",
    "pytorch",
    "torchdynamo",
    "torchinductor",
    "cublas",
    "cuda",
  ],
  [/^(transformers|datasets|diffusers|huggingface[-_]\w+)$/, "hf", "tokenizers"],
  [/^transformers$/, "wandb"],
  [/^(boto3|botocore|s3fs)$/, "aws"],
  [/^(jax|flax)$/, "jax", "xla"],
  [/^tensorflow$/, "tf", "xla", "keras"],
  [/^comet_ml$/, "comet"],
  [/^yolo$/, "ultralytics"],
];

export const isShell = ({ path }: ProjectSource): boolean =>
  isShellSource({ path }) && !SETTINGS_EXTENSION.test(path);

export async function readUsage(command: string, inputs: SourceFolder): Promise<Usage> {
  const reached = await findCommandSources({ text: command, words: [] }, inputs);
  const scripts = (await readShellScripts(command, inputs, reached))
    .slice(1)
    .filter((script) => !reached.includes(script) && baseNameOf(script.path) !== "Makefile");
  const code = [{ path: COMMAND, text: command }, ...reached, ...scripts];
  const sources = [...code, ...(await readNamedSettings(code, inputs))].map(({ path, text }) => ({
    path,
    text: (path.endsWith(".ipynb") ? text.replaceAll('\\"', '"') : text).replace(/^[ \t]*#.*/gm, ""),
  }));
  const commands = sources
    .filter(isShell)
    .flatMap(({ text }) => parseShell(text).commands.map((one) => argumentsOf(one).map((word) => word.text)));
  const imported = sources.flatMap(({ text }) =>
    [...text.matchAll(/(?:^|[;"'])[ \t]*(?:from +(\w+)[\w.]* +import\b|import +([\w., ]+))/gm)].flatMap(
      ([, from, plain = ""]) => from ?? plain.split(","),
    ),
  );
  const started = commands.flatMap((words) => words.filter((_, at) => words[at - 1] === "-m"));
  const modules = new Set(
    [...imported, ...started]
      .flatMap((name) => /\w+/.exec(name)?.[0] ?? [])
      .filter((name) => !isStdlibModule(name)),
  );
  // A wrapper such as `uv run` or `srun` comes before the tool.
  const programs = commands.flatMap((words) => {
    const program = words.find(
      (word) => !/^(-.*|\w+=.*|\d+\w?|env|exec|time|timeout|nohup|nice|srun|uv|poetry|pixi|run)$/.test(word),
    );
    return program === undefined ? [] : baseNameOf(program);
  });
  const names = [...programs, ...modules]
    .map((name) => name.toLowerCase())
    .filter((name) => /^[\w-]{2,}$/.test(name) && !LOCAL_TOOLS.test(name));
  const others = OTHER_NAMES.flatMap(([tool, ...more]) =>
    names.some((name) => tool.test(name)) ? more : [],
  );
  return { sources, modules, tools: new Set([...names, ...others]) };
}

/** Hydra names a folder of settings, and leaves out their extensions. */
function readNamedSettings(
  code: readonly ProjectSource[],
  { files }: SourceFolder,
): Promise<ProjectSource[]> {
  const words = new Set(code.flatMap(({ text }) => text.match(/[\w.-]+/g) ?? []));
  const isNamed = (path: string) =>
    words.has(baseNameOf(path)) ||
    (words.has("hydra") &&
      /\.ya?ml$/.test(path) &&
      folderOf(path)
        .split("/")
        .some((name) => name === "" || words.has(name)));
  return Promise.all(
    files
      .filter(({ path, size }) => SETTINGS_EXTENSION.test(path) && size <= MAX_SOURCE_BYTES && isNamed(path))
      .slice(0, MAX_SETTINGS_FILES)
      .map(async (file) => ({
        path: file.path,
        text: new TextDecoder().decode(await file.read(0, file.size)),
      })),
  );
}
