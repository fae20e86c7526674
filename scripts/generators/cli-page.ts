import type { Command, Option } from "commander";
import { buildProgram } from "../../cli/src/program.ts";
import { runtimeOf } from "../../cli/src/run.ts";
import { type GeneratedFile, pageHeader, table } from "./generated-file.ts";

/** `docs/cli.md`: every command with its arguments and options, from the program itself. */
export const cliPage: GeneratedFile = {
  path: "docs/cli.md",
  render() {
    const program = buildProgram(runtimeOf(AbortSignal.abort()));
    const commands = leavesOf(program, []);
    return `${pageHeader("The command", "cli/src/commands.ts")}
In this repository \`npm run -s dekuper -- account show\` runs \`dekuper account show\`. It first installs Node and the packages if they are missing.

Commands print results on stdout, and progress and questions on stderr. With \`--json\` a command prints its result or error as one JSON value on stdout, with
amounts as strings in base units. Without a terminal no command asks: deposits, withdrawals and deletions then need \`--yes\`, while \`run\`, \`move\` and \`allowance\` spend money without it. Exit codes: 0 success, 1 failure,
2 wrong command line, 130 stopped by Ctrl-C. [errors.md](errors.md) explains every error.

${table(
  ["Command", "What it does"],
  commands.map(({ name, command }) => [`[${name}](#${anchorOf(name)})`, sentence(command.description())]),
)}

## Options of every command

${optionTable(program.options.filter(({ long }) => long !== "--version"))}

${commands.map(section).join("\n\n")}
`;
  },
};

interface Leaf {
  readonly name: string;
  readonly command: Command;
}

/** The commands without subcommands, by their full names. */
function leavesOf(command: Command, path: readonly string[]): Leaf[] {
  return command.commands.flatMap((child): Leaf[] => {
    const name = [...path, child.name()];
    return child.commands.length > 0
      ? leavesOf(child, name)
      : [{ name: `dekuper ${name.join(" ")}`, command: child }];
  });
}

function section({ name, command }: Leaf): string {
  const { options } = command;
  const args = command.registeredArguments.map((arg) =>
    arg.required ? `<${arg.name()}>` : `[${arg.name()}]`,
  );
  const usage = [name, ...(options.length > 0 ? ["[options]"] : []), ...args].join(" ");
  return [
    `## ${name}`,
    sentence(command.description()),
    `\`\`\`sh\n${usage}\n\`\`\``,
    ...(options.length > 0 ? [optionTable(options)] : []),
  ].join("\n\n");
}

function optionTable(options: readonly Option[]): string {
  return table(
    ["Option", "What it does"],
    options.map(({ flags, description, defaultValue }) => [
      `\`${flags}\``,
      `${plain(description)}${defaultValue === undefined ? "" : ` (default: ${defaultValue})`}`,
    ]),
  );
}

/** Escapes `<`, which would open a tag. */
function plain(text: string): string {
  return text.replaceAll("<", "\\<");
}

function sentence(text: string): string {
  return `${text[0]?.toUpperCase() ?? ""}${text.slice(1)}.`;
}

/** The anchor that GitHub gives to a heading. */
function anchorOf(name: string): string {
  return name.toLowerCase().replaceAll(" ", "-");
}
