import { Command, Option } from "commander";
import { allowanceCommands } from "../commands/allowance/commands.ts";
import { endorsementCommands } from "../commands/endorsement/commands.ts";
import { marketCommands } from "../commands/market/commands.ts";
import { trustCommands } from "../commands/trust/commands.ts";
import type { Runtime } from "../context/context.ts";
import { type CommandDefinition, REPEATABLE_OPTION } from "../context/handler.ts";
import {
  accountCommands,
  completionCommand,
  copiesCommands,
  launchCommands,
  localMarketCommands,
  nodeCommands,
  runCommands,
  volumeCommands,
} from "./commands.ts";
import { helpLayout } from "./help.ts";
import { registerHandler } from "./register-handler.ts";
import { refuseSecondValues } from "./single-values.ts";

const EXAMPLES: readonly string[] = [
  "dekuper gpus                                    # see GPUs and prices",
  "dekuper run --gpu H100:2 -- torchrun train.py   # train your project",
  "dekuper status                                  # see what you are paying for",
];

/** Builds the Commander program with all its commands. A command's module is imported only when that command runs. */
export function buildProgram(runtime: Runtime): Command {
  const program = new Command("dekuper")
    .description("An open market of GPU clusters: run training tasks on it, or rent out your own cluster.")
    .version("0.8.0")
    .option(
      "--market <name|file>",
      "a market's name or network file (default: DEKUPER_NETWORK, else the market in use)",
    )
    .addOption(new Option("--network <file|name>", "another name for --market").hideHelp())
    .option("--key <file>", "file of the key to use (default: DEKUPER_KEY, else your spending key)")
    .option("--json", "print results and errors as one JSON value on stdout")
    .option("--events", "print lines of JSON on stdout: what happens, then the answer or error")
    .option("--verbose", "show the whole plan and result: all offers, addresses and files")
    .option("-y, --yes", "do not ask for confirmation")
    .configureHelp(helpLayout())
    .showSuggestionAfterError(true)
    .exitOverride()
    .configureOutput({
      writeOut: (text) => runtime.streams.stdout.write(text),
      // Capture Commander's error output: main.ts prints usage errors itself, and shows this help if a subcommand is missing.
      writeErr: (text) => {
        runtime.help = text;
      },
    });
  program.on("option:market", (value: string) => program.setOptionValue("network", value));
  program.commandsGroup("Launch:");
  addCommands(program, launchCommands, runtime);
  program.commandsGroup("Manage runs:");
  addCommands(program, runCommands, runtime);
  program.commandsGroup("Storage and account:");
  const volume = program.command("volume").description("folders that providers store between your runs");
  addCommands(volume, volumeCommands, runtime);
  const copies = program.command("copies").description("checkpoints and inputs that this machine keeps");
  addCommands(copies, copiesCommands, runtime);
  const account = program.command("account").description("your money and your spending key");
  addCommands(account, accountCommands, runtime);
  const allowance = program
    .command("allowance")
    .description("keys with limited money, for people, CI and agents");
  addCommands(allowance, allowanceCommands, runtime);
  const trust = program.command("trust").description("choose which providers may get your data");
  addCommands(trust, trustCommands, runtime);
  const endorsement = program.command("endorsement").description("vouch for nodes, or see who does");
  addCommands(endorsement, endorsementCommands, runtime);
  const market = program.command("market").description("join a market, or switch to another");
  addCommands(market, marketCommands, runtime);
  program.commandsGroup("Rent out a cluster:");
  const node = program.command("node").description("your node: set it up, run it, see what it earns");
  addCommands(node, nodeCommands, runtime);
  program.commandsGroup("Local market:");
  addCommands(program, localMarketCommands, runtime);
  program.commandsGroup("Help:");
  addCommands(program, [completionCommand], runtime);
  program.helpCommand("help [command]", "explain a command");
  refuseSecondValues(program);
  // Commands inherit their parent's layout when they are added, so these examples come last.
  return program.configureHelp(helpLayout(EXAMPLES));
}

/** The width of help text when stdout is not a terminal. Matches Commander's default. */
const HELP_COLUMNS = 80;

const collectRepeatedOption = (value: string, before: readonly string[] = []) => [...before, value];

/** Adds commands to the program or to one of its groups. */
function addCommands(parent: Command, entries: readonly CommandDefinition[], runtime: Runtime): void {
  for (const entry of entries) {
    const [name = "", ...args] = entry.usage.split(" ");
    const command = parent
      .command(name, { isDefault: entry.isDefault === true, hidden: entry.isHidden === true })
      .description(entry.about)
      .configureHelp(helpLayout(entry.examples));
    if (entry.forms !== undefined) command.usage(entry.forms.join(`\n       dekuper ${name} `));
    if (entry.summary !== undefined) command.summary(entry.summary);
    if (entry.alias !== undefined) command.alias(entry.alias);
    for (const arg of args) command.argument(arg);
    if (entry.choices !== undefined) command.registeredArguments[0]?.choices(entry.choices);
    for (const option of entry.options ?? []) {
      if (typeof option === "string") {
        command.optionsGroup(option);
        continue;
      }
      const [flags, about, initial] = option;
      if (initial === REPEATABLE_OPTION) command.option(flags, about, collectRepeatedOption);
      else command.option(flags, about, initial);
    }
    const { more } = entry;
    if (more !== undefined) {
      const width = runtime.streams.stdout.columns || HELP_COLUMNS;
      command.addHelpText("after", () => `\n${command.createHelp().boxWrap(more, width)}`);
    }
    registerHandler(command, runtime, entry);
  }
}
