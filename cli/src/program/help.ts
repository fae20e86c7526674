import { type Command, Help, type HelpConfiguration } from "commander";

/** Lays out `--help`: usage and examples first, then the commands with one line each, and the general options last. */
export function helpLayout(examples: readonly string[] = []): HelpConfiguration {
  return {
    showGlobalOptions: true,
    subcommandTerm: (command: Command): string => [command.name(), ...command.aliases()].join(", "),
    formatHelp(command: Command, helper: Help): string {
      const [usage = "", ...sections] = Help.prototype.formatHelp
        .call(helper, command, helper)
        .trimEnd()
        .split("\n\n");
      const isLast = (section: string): boolean =>
        command.commands.length > 0 && /^(Global )?Options:/.test(section);
      const opening = examples.length > 0 ? [["Examples:", ...examples].join("\n  ")] : [];
      return `${[usage, ...opening, ...sections.filter((section) => !isLast(section)), ...sections.filter(isLast)].join("\n\n")}\n`;
    },
  };
}
