const oneOf = (names: string): RegExp => new RegExp(`^(?:${names.trim().split(/\s+/).join("|")})$`);

/** Programs that take neither files nor commands, so people write them alone on a line. */
const STANDS_ALONE = oneOf(
  "nvidia-smi rocm-smi amd-smi pwd whoami hostname date uptime nproc lscpu free uname",
);
/** What those do take, apart from options. */
const THEIR_ARGUMENTS = /^(\+|(topo|dmon|pmon|nvlink|mig|c2c|list|static|metric|monitor|version)$)/;
/** Programs that do nothing alone: the next item is their script or subcommand. */
const NEEDS_ARGUMENTS = oneOf(`
  python[\\d.]* (?:ba|da|a|z)?sh node perl ruby julia Rscript java torchrun accelerate deepspeed mpirun mpiexec
  pip3? uvx? poetry conda mamba npm npx git apt apt-get curl wget timeout time nice nohup sudo exec xargs watch
  cat cp mv rm mkdir touch chmod tar unzip grep sed awk printf sleep cd source export jupyter ray vllm
`);
/** Other words with which lines often begin. */
const OTHER_PROGRAMS = oneOf("echo ls env printenv df du id make pytest set exit true false nvcc hf wandb");

const nameOf = (path: string): string => path.slice(path.lastIndexOf("/") + 1);

/**
 * Tells whether a list is the lines of a script, and not one program with its arguments. `isPlural` says that the
 * field has a name such as `commands`, under which other tools expect lines: then lines win where both could be meant.
 */
export function isListOfLines(items: readonly string[], isPlural = false): boolean {
  const [first = "", ...rest] = items;
  // No program's name contains a space.
  if (/\s/.test(first) || first.startsWith("#!")) return true;
  const [second] = rest;
  const program = nameOf(first);
  if (second === undefined || NEEDS_ARGUMENTS.test(program)) return false;
  // No line is an option, or a program that lacks its arguments.
  if (rest.some((item) => item.startsWith("-") || NEEDS_ARGUMENTS.test(item))) return false;
  if (STANDS_ALONE.test(program)) return !THEIR_ARGUMENTS.test(second);
  if (/^\w+=/.test(first)) return true;
  // These take a file or a program, so a whole command line in that place could only fail.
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

/** A known program, a script with its path, or words with an option, an operator or a file of code or settings. */
function isLine(item: string): boolean {
  return startsWithProgram(item) || /\s(--?[A-Za-z]|&&|[|>])|\s\S*\.(py|sh|ya?ml)(\s|$)/.test(item);
}
