/**
 * Finds a swept variable that nothing reads, so that all trials would do the same work. This stops a launch, so there is no
 * finding if the variable may be read by code that cannot be searched, or under a name that is computed.
 */
import type { SourceFolder, TaskFile, TaskWarning } from "@dekuper/protocol";
import { baseNameOf } from "../base/paths.ts";
import { importsHydra } from "./hydra-multirun.ts";
import { MAX_SOURCE_BYTES } from "./script-search.ts";
import { readCommandSources } from "./sources.ts";
import type { TaskCommand } from "./task-command.ts";

/** Variables that libraries read by themselves. The jobs of a Slurm array may differ only in their ids. */
export const LIBRARY_VARIABLE =
  /^(CUDA|CUBLAS|NCCL|GLOO|OMP|MKL|OPENBLAS|TORCH\w*|PYTORCH|TRITON|HF|TRANSFORMERS|TOKENIZERS|WANDB|ACCELERATE|XLA|JAX|TF|VLLM|SLURM)_|^PYTHON/;
/** Code and settings, and files without an extension, such as a Makefile. */
const SEARCHED_FILE =
  /\.(py|sh|bash|sbatch|slurm|ipynb|r|jl|[cm]?[jt]s|lua|go|rs|c|cc|cpp|cu|mk|ya?ml|toml|json|jsonnet|gin|cfg|conf|ini)$|^[^.]+$/i;
const MAX_SEARCHED_FILES = 300;
/** Matches the text before a name that is looked up in the environment. In `env.seed(1)`, `env` is a simulator. */
const LOOKUP = String.raw`\benv:|\bprocess\.env\.|\bprintenv +|\b(?:environ|\w*getenv|ENV|env(?:_?var)?)(?:\.\w+|::var)? *[[(=]\s*\\?["']`;
/** Matches code that reads variables whose names it computes, or leaves that to a library for settings. */
const COMPUTED_LOOKUP =
  /\b(?:environ(?:\.get)?|getenv)[[(]\s*(?:f["']|["']\w*["'] *\+|[\w.]+ *[(+])|\benviron\.items\(|\bBaseSettings\b|\b(?:auto_envvar|env)_prefix\b|\bdefault_env\b|\$\{!/;
/** Matches a lookup of a name that the code has elsewhere, as in a list or a call of a helper. */
const INDIRECT_LOOKUP = /\b(?:environ(?:\.get)?|getenv)[[(]\s*\w/;

export async function unreadSweepFindings(
  file: TaskFile,
  command: TaskCommand,
  inputs: SourceFolder | undefined,
): Promise<TaskWarning[]> {
  const setup = [file.setup ?? []].flat().join("\n");
  let unread = (file.swept ?? []).filter(
    (name) => !LIBRARY_VARIABLE.test(name) && !isReadIn(`${setup}\n${command.text}`, name),
  );
  if (unread.length === 0) return [];
  const sources = await readCommandSources(command, inputs);
  if (sources.some((text) => COMPUTED_LOOKUP.test(text))) return [];
  // The command runs code that is not here. An installed program reads only names in capitals, but a script may read any.
  if (sources.length === 0)
    unread = /\.(py|sh)\b/.test(command.text) ? [] : unread.filter((name) => !isCapitalized(name));
  unread = unread.filter(
    (name) => !sources.some((text) => isReadIn(text, name)) && !isOfImportedLibrary(name, sources, inputs),
  );
  const others = (inputs?.files ?? []).filter(
    ({ path, size }) => SEARCHED_FILE.test(baseNameOf(path)) && size <= MAX_SOURCE_BYTES,
  );
  for (const other of others.slice(0, MAX_SEARCHED_FILES)) {
    if (unread.length === 0) break;
    const text = new TextDecoder().decode(await other.read(0, other.size));
    unread = unread.filter((name) => !isReadIn(text, name));
  }
  const usesHydra = importsHydra(sources);
  return unread.map((name) => {
    const remedy = usesHydra
      ? `To override Hydra's setting, sweep \`++${name}\`.`
      : `If it takes a flag, write \`--${name.toLowerCase()} $${name}\` in the command. On a command line, quote it as '$${name}'.`;
    const message = `sweep: the script gets ${name} only in its environment, and no uploaded file reads it there. ${remedy}`;
    return { kind: "sweep-not-read", message };
  });
}

const isCapitalized = (name: string): boolean => name === name.toUpperCase();

function isReadIn(text: string, name: string): boolean {
  // A quoted `"LR"` counts, since it may be in a list of variable names. `"lr"` needs more: every optimizer has that key.
  const mayBeListed = isCapitalized(name) || INDIRECT_LOOKUP.test(text);
  const lookup = new RegExp(String.raw`(?:${LOOKUP}${mayBeListed ? `|["']` : ""})${name}\b`);
  const expansion = new RegExp(String.raw`\$[{(]?${name}\b|\$\(\([^\n]*\b${name}\b`).exec(text);
  const overwrite = new RegExp(String.raw`^(?:export )?${name}=[\w.,/"'+-]+$`, "m").exec(text);
  return lookup.test(text) || (expansion !== null && expansion.index < (overwrite?.index ?? text.length));
}

/** Tells whether a variable is named after a package that the code imports, as `KERAS_BACKEND` is. */
function isOfImportedLibrary(
  name: string,
  sources: readonly string[],
  inputs: SourceFolder | undefined,
): boolean {
  const library = /^[A-Z][A-Z\d]*(?=_)/.exec(name)?.[0].toLowerCase();
  if (library === undefined) return false;
  const imports = new RegExp(String.raw`^[ \t]*(?:from|import) +${library}\b`, "m");
  const isOwn = inputs?.files.some(({ path }) => path.replace(/\.py$/, "").split("/").includes(library));
  return !isOwn && sources.some((text) => imports.test(text));
}
