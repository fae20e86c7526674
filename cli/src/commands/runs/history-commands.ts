import { type CommandDefinition, REPEATABLE_OPTION } from "../../context/handler.ts";

const listCommand: CommandDefinition = {
  usage: "list",
  alias: "ls",
  about: "list your runs, newest first",
  options: [["--all", "list all runs, as --json does (default: the newest 50, and all active ones)"]],
  load: async () => (await import("./list.ts")).list,
};

const showCommand: CommandDefinition = {
  usage: "show [run]",
  about:
    "show a run: state, workers, loss, money, timeline, result; or a sweep's trials (default: the newest run)",
  summary: "show a run's state, metrics and cost",
  options: [
    ["--metric <name>", "draw this metric, or rank a sweep by it; can be repeated", REPEATABLE_OPTION],
    ["--csv", "print all trials of a sweep as CSV for a spreadsheet"],
    ["--payments", "read each payment, even if the RPC needs many requests for that"],
  ],
  load: async () => (await import("./show.ts")).show,
};

/** The commands that tell what has run. */
export const historyCommands: readonly CommandDefinition[] = [listCommand, showCommand];
