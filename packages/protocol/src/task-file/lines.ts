const oneOf = (names: string): RegExp => new RegExp(`^(?:${names.trim().split(/\s+/).join("|")})$`);

/** Programs that take no file or command argument, and so usually appear alone on a script line. */
const STANDS_ALONE = oneOf(
  "nvidia-smi rocm-smi amd-smi pwd whoami hostname date uptime nproc lscpu free uname",
);
/** The non-option arguments that standalone programs do accept, as in `nvidia-smi topo` or `date +%s`. */
const THEIR_ARGUMENTS = /^(\+|(topo|dmon|pmon|nvlink|mig|c2c|list|static|metric|monitor|version)$)/;
/** Programs that are useless without arguments, so the next list item must be their script or subcommand. */
const NEEDS_ARGUMENTS = oneOf(`
  python[\\d.]* (?:ba|da|a|z)?sh node perl ruby julia Rscript java torchrun accelerate deepspeed mpirun mpiexec
  pip3? uvx? poetry conda mamba npm npx git apt apt-get curl wget timeout time nice nohup sudo exec xargs watch
  cat cp mv rm mkdir touch chmod tar unzip grep sed awk printf sleep cd source export jupyter ray vllm
`);
/** Other commands that often start a script line. */
const OTHER_PROGRAMS = oneOf("echo ls env printenv df du id make pytest set exit true false nvcc hf wandb");

const nameOf = (path: string): string => path.slice(path.lastIndexOf("/") + 1);

/**
 * Guesses whether a list holds the lines of a script rather than one program and its arguments. Set `isPlural` if the
 * field has a name such as `commands`, which in other tools holds lines. Ambiguous lists then count as lines.
 */
export function isListOfLines(items: readonly string[], isPlural = false): boolean {
  const [first = "", ...rest] = items;
  // No program's name contains a space.
  if (/\s/.test(first) || first.startsWith("#!")) return true;
  const [second] = rest;
  const program = nameOf(first);
  if (second === undefined || NEEDS_ARGUMENTS.test(program)) return false;
  // A script line cannot be just an option, or just a program that needs arguments.
  if (rest.some((item) => item.startsWith("-") || NEEDS_ARGUMENTS.test(item))) return false;
  if (STANDS_ALONE.test(program)) return !THEIR_ARGUMENTS.test(second);
  if (/^\w+=/.test(first)) return true;
  // `ls` takes a file and `env` a program, so an item that is a whole command line cannot be their argument.
  if (program === "ls" || program === "env")
    return (
      rest.some((item) => /\s/.test(item) && startsWithProgram(item)) ||
      (isPlural && isLine(second) && rest.length > 1 && rest.every(isLine))
    );
  return isPlural && (isLine(second) || rest.some((item) => /\s/.test(item) && isLine(item)));
}

function startsWithProgram(item: string): boolean {
  const [word = ""] = item.trim().split(/\s/, 1);
  const name = nameOf(word);
  const isKnown = [STANDS_ALONE, NEEDS_ARGUMENTS, OTHER_PROGRAMS].some((programs) => programs.test(name));
  return isKnown || (/^\.{0,2}\//.test(word) && (/\.(sh|py)$/.test(name) || /\s/.test(item.trim())));
}

/**
 * Tells whether an item starts with a known program or script path, or contains an option, a shell operator, or a script
 * or YAML file.
 */
function isLine(item: string): boolean {
  return startsWithProgram(item) || /\s(--?[A-Za-z]|&&|[|>])|\s\S*\.(py|sh|ya?ml)(\s|$)/.test(item);
}
