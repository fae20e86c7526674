import type { Command, Option } from "commander";
import { runtimeOf } from "../../cli/src/context/handler.ts";
import { buildProgram } from "../../cli/src/program/program.ts";
import { type GeneratedFile, pageHeader, table } from "./generated-file.ts";

/** `docs/reference/cli.md`: every command with its arguments and options, from the program itself. */
export const cliPage: GeneratedFile = {
  path: "docs/reference/cli.md",
  render() {
    const program = buildProgram(runtimeOf(AbortSignal.abort()));
    const commands = leavesOf(program, []);
    return `${pageHeader("The command", "cli/src/program/commands.ts")}
Commands print results on stdout, and progress and questions on stderr. Without a terminal they ask nothing: deposits, withdrawals and deletions then need \`--yes\`,
while \`run\`, \`move\` and \`allowance\` spend money without it. See also [JSON output](json.md), and [errors and exit codes](errors.md).

${commands.map(({ name }) => `[${name.replace("dekuper ", "")}](#${anchorOf(name)})`).join(", ")}

## Options of every command

${optionTable(program.options.filter(({ long, hidden }) => long !== "--version" && !hidden))}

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

/** Options that an earlier command explains are only named, if there are at least this many. */
const MANY_SHARED = 5;

function section({ name, command }: Leaf, at: number, all: readonly Leaf[]): string {
  const { options } = command;
  const sharedWith = (other: Leaf): Option[] =>
    options.filter(({ flags, description }) =>
      other.command.options.some((one) => one.flags === flags && one.description === description),
    );
  const earlier = all.slice(0, at).find((other) => sharedWith(other).length >= MANY_SHARED);
  const shared = earlier ? sharedWith(earlier) : [];
  const own = options.filter((option) => !shared.includes(option));
  const args = command.registeredArguments.map((arg) =>
    arg.required ? `<${arg.name()}>` : `[${arg.name()}]`,
  );
  const forms = command.usage().split(/\n +/);
  const usage =
    forms.length > 1
      ? `${name} ${forms.join("\n")}`
      : [name, ...(options.length > 0 ? ["[options]"] : []), ...args].join(" ");
  return [
    `## ${name}`,
    sentence(command.description()),
    ...command.aliases().map((alias) => `Alias: \`${alias}\`.`),
    ...(args.length > 0 ? [`\`\`\`sh\n${usage}\n\`\`\``] : []),
    ...(earlier ? [describeShared(shared, earlier)] : []),
    ...(own.length > 0 ? [optionTable(own)] : []),
  ].join("\n\n");
}

/** Names the options that a command shares with an earlier one, or the exceptions if those are few. */
function describeShared(shared: readonly Option[], { name, command }: Leaf): string {
  const link = `[${name}](#${anchorOf(name)})`;
  const names = (options: readonly Option[]): string => options.map(({ long }) => `\`${long}\``).join(", ");
  const others = command.options.filter(({ flags }) => !shared.some((option) => option.flags === flags));
  if (others.length * 2 > shared.length) return `As for ${link}: ${names(shared)}.`;
  return `It takes the options of ${link}${others.length > 0 ? `, except ${names(others)}` : ""}.`;
}

function optionTable(options: readonly Option[]): string {
  return table(
    ["Option", "Effect"],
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
  return `${text[0]?.toUpperCase() ?? ""}${text.slice(1)}${text.endsWith(".") ? "" : "."}`;
}

/** The anchor that GitHub gives to a heading. */
function anchorOf(name: string): string {
  return name.toLowerCase().replaceAll(" ", "-");
}
