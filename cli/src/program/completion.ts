/**
 * Generates shell completion from the command table. The scripts are static, so a Tab never waits for Node.js or the network.
 * Each finds the current command among the typed words, and falls back to file names for values and after `--`.
 */

import type { Command, Option } from "commander";
import type { Handler } from "../context/handler.ts";

/** What may follow a command. */
interface Completions {
  /** The words that select the command, such as `dekuper/account/show`. */
  readonly path: string;
  readonly words: readonly (readonly [word: string, description: string])[];
  readonly options: readonly Option[];
}

/** Returns the handler of `dekuper completion SHELL`. */
export function completionOf(program: Command): Handler {
  return async (_, [shell]) => {
    const render = shell === "fish" ? fishScript : shell === "zsh" ? zshScript : bashScript;
    const script = render(completionsOf(program, program.name()));
    return { json: { shell, script }, print: (out) => out.line(script) };
  };
}

function completionsOf(command: Command, path: string): Completions[] {
  const help = command.createHelp();
  const children = help
    .visibleCommands(command)
    .flatMap((child) => [child.name(), ...child.aliases()].map((name) => ({ name, child })));
  const words = [
    ...children.map(({ name, child }) => [name, help.subcommandDescription(child)] as const),
    ...(command.registeredArguments[0]?.argChoices ?? []).map((choice) => [choice, ""] as const),
  ];
  return [
    { path, words, options: [...help.visibleOptions(command), ...help.visibleGlobalOptions(command)] },
    ...children.flatMap(({ name, child }) => completionsOf(child, `${path}/${name}`)),
  ];
}

const flagsOf = (options: readonly Option[]): string =>
  options.flatMap(({ long, short }) => [long ?? [], short ?? []].flat()).join(" ");
const valueFlagsOf = (options: readonly Option[]): string =>
  flagsOf(options.filter(({ required }) => required));

/** Defines a function for bash and zsh that sets `candidates`. Its arguments are the current word, and then those before it. */
function candidatesFunction(commands: readonly Completions[]): string {
  const cases = commands.map(
    ({ path, words, options }) =>
      `    ${path}) names='${words.map(([word]) => word).join(" ")}' flags='${flagsOf(options)}' valued='${valueFlagsOf(options)}' ;;`,
  );
  return `_dekuper_select() {
  case $1 in
${cases.join("\n")}
    *) return 1 ;;
  esac
  selected=$1
}

_dekuper_candidates() {
  local current=$1 selected names flags valued word is_value=
  shift
  _dekuper_select dekuper
  for word in "$@"; do
    if [[ $word == -- ]]; then return
    elif [[ -n $is_value ]]; then [[ $word == '=' ]] || is_value=
    elif [[ " $valued " == *" $word "* ]]; then is_value=1
    else _dekuper_select "$selected/$word"
    fi
  done
  if [[ -n $is_value ]]; then return
  elif [[ $current == -* ]]; then candidates=$flags
  else candidates=$names
  fi
}`;
}

function bashScript(commands: readonly Completions[]): string {
  return `${candidatesFunction(commands)}

_dekuper() {
  local candidates= current=\${COMP_WORDS[COMP_CWORD]}
  _dekuper_candidates "$current" "\${COMP_WORDS[@]:1:COMP_CWORD-1}"
  COMPREPLY=($(compgen -W "$candidates" -- "$current"))
}

complete -o default -F _dekuper dekuper`;
}

/** zsh expands an alias before it completes, so the script also registers the name of a clone's launcher. */
function zshScript(commands: readonly Completions[]): string {
  const programs = ["dekuper", "dekuper.mjs"].join(" ");
  return `#compdef ${programs}

${candidatesFunction(commands)}

_dekuper() {
  local candidates=
  _dekuper_candidates "\${words[CURRENT]}" \${words[2,CURRENT-1]}
  if [[ -n $candidates ]]; then compadd -- \${=candidates}; else _files; fi
}

if [[ \${funcstack[1]} == _dekuper && -n $CURRENT ]]; then _dekuper; else compdef _dekuper ${programs}; fi`;
}

function fishScript(commands: readonly Completions[]): string {
  const quote = (text: string): string => `'${text.replace(/['\\]/g, "\\$&")}'`;
  const rules = commands.flatMap(({ path, words, options }) =>
    [
      ...words.map(([word, description]) => `-f -a ${word} -d ${quote(description)}`),
      ...options.map(({ long, short, required, description }) =>
        [
          long && `-l ${long.slice(2)}`,
          short && `-s ${short.slice(1)}`,
          required && "-r",
          `-d ${quote(description)}`,
        ]
          .filter(Boolean)
          .join(" "),
      ),
    ].map((rule) => `complete -c dekuper -n '__dekuper_is ${path}' ${rule}`),
  );
  return `function __dekuper_is
  set -l selected dekuper
  set -l previous ''
  for word in (commandline -opc)[2..-1]
    test "$word" = --; and return 1
    if not contains -- $previous ${valueFlagsOf(commands[0]?.options ?? [])}
      contains -- $selected/$word ${commands.map(({ path }) => path).join(" ")}
      and set selected $selected/$word
    end
    set previous $word
  end
  test $selected = $argv[1]
end

${rules.join("\n")}`;
}
