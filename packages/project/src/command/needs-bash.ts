import { argumentsOf, parseShell, type SimpleCommand } from "../base/shell-syntax.ts";

/** Builtins and keywords that POSIX lacks. */
const BASH_BUILTINS =
  /^(source|\[\[|function|declare|typeset|let|shopt|pushd|popd|mapfile|readarray|disown|select|coproc|compgen|builtin)$/;

/** Arguments that only bash's version of a command understands. */
const BASH_ARGUMENTS: ReadonlyMap<string, RegExp> = new Map([
  ["set", /^(pipefail|errtrace|-[a-z]*E[a-z]*)$/],
  ["[", /^==$/],
  ["test", /^==$/],
  ["trap", /^(ERR|DEBUG|RETURN|SIG[A-Z]+\d?)$/],
  ["read", /^-r?[adnstu]/],
  ["wait", /^-n$/],
  ["export", /^-[fn]$/],
  ["local", /^-\w/],
]);

/** Arguments that require bash only when they come first. */
const BASH_FIRST_ARGUMENTS: ReadonlyMap<string, RegExp> = new Map([
  ["echo", /^-n?en?$/],
  ["printf", /^-v$|%q/],
  ["exec", /^-a$/],
  ["time", /^[^-]/], // with options, `time` means the external program
  ...["conda", "mamba", "micromamba"].map((name) => [name, /^((de)?activate|shell\.bash)$/] as const),
]);

const BRACE_RANGE = /\{(?:-?\d+\.\.-?\d+|[a-z]\.\.[a-z])(?:\.\.-?\d+)?\}/i;
const BRACE_LIST = /\{[\w./*-]*,[\w./*,-]*\}/;
/** Commands that rely on the shell to expand braces. Others may expand them, as WebDataset does in `shard-{000..999}.tar`. */
const BRACE_EXPANSION_COMMANDS =
  /^(for|echo|printf|mkdir|touch|cp|mv|rm|ln|ls|cat|chmod|tar|wget|du|wc|head|tail)$/;

/** Tells whether a script uses anything that bash has and a POSIX shell such as dash lacks. */
export function needsBash(script: string): boolean {
  const { commands, hasBashOperator } = parseShell(script);
  return hasBashOperator || commands.some(isBashCommand);
}

function isBashCommand(command: SimpleCommand): boolean {
  const [first, ...rest] = argumentsOf(command);
  if (first === undefined) return false;
  const program = first.bare;
  // A lone word followed by `)` is a `case` pattern, not a command.
  if (BASH_BUILTINS.test(program)) return rest.length > 0 || (program === "popd" && command.end !== ")");
  if (/^\w+(\+|\[[^\]]*\]\+?)=/.test(program)) return true;
  if (BASH_FIRST_ARGUMENTS.get(program)?.test(rest[0]?.text ?? "")) return true;
  const takesNames = BRACE_EXPANSION_COMMANDS.test(program);
  return rest.some(
    ({ text, bare }) =>
      BASH_ARGUMENTS.get(program)?.test(text) ||
      (takesNames ? BRACE_RANGE.test(bare) || hasBraceList(bare) : BRACE_RANGE.exec(bare)?.[0] === bare),
  );
}

const hasBraceList = (word: string): boolean =>
  (word.match(/\{[^{}]*\}/g) ?? []).some((braces) => braces.length < 1024 && BRACE_LIST.test(braces));
