const anyWordPattern = (names: string): RegExp => new RegExp(`^(?:${names.trim().split(/\s+/).join("|")})$`);

/** Programs that take no file or command argument, and so usually appear alone on a script line. */
const STANDALONE_PROGRAMS = anyWordPattern(
  "nvidia-smi rocm-smi amd-smi pwd whoami hostname date uptime nproc lscpu free uname",
);
/** The non-option arguments that standalone programs do accept, as in `nvidia-smi topo` or `date +%s`. */
const STANDALONE_PROGRAM_ARGUMENTS =
  /^(\+|(topo|dmon|pmon|nvlink|mig|c2c|list|static|metric|monitor|version)$)/;
/** Programs that are useless without arguments, so the next list item must be their script or subcommand. */
const PROGRAMS_NEEDING_ARGUMENTS = anyWordPattern(`
  python[\\d.]* (?:ba|da|a|z)?sh node perl ruby julia Rscript java torchrun accelerate deepspeed mpirun mpiexec
  pip3? uvx? poetry conda mamba npm npx git apt apt-get curl wget timeout time nice nohup sudo exec xargs watch
  cat cp mv rm mkdir touch chmod tar unzip grep sed awk printf sleep cd source export jupyter ray vllm
`);
/** Other commands that often start a script line. */
const OTHER_COMMON_PROGRAMS = anyWordPattern(
  "echo ls env printenv df du id make pytest set exit true false nvcc hf wandb",
);

const basename = (path: string): string => path.slice(path.lastIndexOf("/") + 1);

/**
 * Guesses whether a list holds the lines of a script rather than one program and its arguments. Set `isPlural` if the
 * field has a name such as `commands`, which in other tools holds lines. Ambiguous lists then count as lines.
 */
export function isListOfLines(items: readonly string[], isPlural = false): boolean {
  const [first = "", ...rest] = items;
  // No program's name contains a space.
  if (/\s/.test(first) || first.startsWith("#!")) return true;
  const [second] = rest;
  const program = basename(first);
  if (second === undefined || PROGRAMS_NEEDING_ARGUMENTS.test(program)) return false;
  // A script line cannot be just an option, or just a program that needs arguments.
  if (rest.some((item) => item.startsWith("-") || PROGRAMS_NEEDING_ARGUMENTS.test(item))) return false;
  if (STANDALONE_PROGRAMS.test(program)) return !STANDALONE_PROGRAM_ARGUMENTS.test(second);
  if (/^\w+=/.test(first)) return true;
  // `ls` takes a file and `env` a program, so an item that is a whole command line cannot be their argument.
  if (program === "ls" || program === "env")
    return (
      rest.some((item) => /\s/.test(item) && startsWithProgram(item)) ||
      (isPlural && looksLikeShellLine(second) && rest.length > 1 && rest.every(looksLikeShellLine))
    );
  return (
    isPlural &&
    (looksLikeShellLine(second) || rest.some((item) => /\s/.test(item) && looksLikeShellLine(item)))
  );
}

function startsWithProgram(item: string): boolean {
  const [word = ""] = item.trim().split(/\s/, 1);
  const name = basename(word);
  const isKnown = [STANDALONE_PROGRAMS, PROGRAMS_NEEDING_ARGUMENTS, OTHER_COMMON_PROGRAMS].some((programs) =>
    programs.test(name),
  );
  return isKnown || (/^\.{0,2}\//.test(word) && (/\.(sh|py)$/.test(name) || /\s/.test(item.trim())));
}

/**
 * Tells whether an item starts with a known program or script path, or contains an option, a shell operator, or a script
 * or YAML file.
 */
function looksLikeShellLine(item: string): boolean {
  return startsWithProgram(item) || /\s(--?[A-Za-z]|&&|[|>])|\s\S*\.(py|sh|ya?ml)(\s|$)/.test(item);
}
