import { type CommandDefinition, REPEATABLE_OPTION } from "../../context/handler.ts";

const listCommand: CommandDefinition = {
  usage: "list",
  alias: "ls",
  about: "list your runs, newest first",
  examples: ["dekuper list --project .", "dekuper list --name 'train*'"],
  options: [
    ["--all", "list all runs, as --json does (default: the newest 50, and all active ones)"],
    ["--project <name>", "only the runs of a project, by its folder's name or a path such as ."],
    ["--name <pattern>", "only the runs and sweeps of this name, in which * matches anything"],
  ],
  load: async () => (await import("./list.ts")).list,
};

const showCommand: CommandDefinition = {
  usage: "show [run] [other]",
  findsInAnyProject: true,
  about:
    "show a run's state, cost and metrics, and what it ran; a sweep's trials; or how two runs differ (default: the newest run)",
  summary: "show a run, or compare two",
  examples: ["dekuper show train --verbose", "dekuper show baseline train"],
  options: [
    ["--metric <name>", "draw this metric, or rank a sweep by it; can be repeated", REPEATABLE_OPTION],
    ["--csv", "print a sweep's table, or every point of a run's curves, as CSV"],
    ["--payments", "read each payment, even if the RPC needs many requests for that"],
  ],
  load: async () => (await import("./show.ts")).show,
};

/** The commands that tell what has run. */
export const historyCommands: readonly CommandDefinition[] = [listCommand, showCommand];
