import type { CommandDefinition } from "../../context/handler.ts";
import { resultFolderOption } from "../../task/task-options.ts";

export const fetchCommand: CommandDefinition = {
  usage: "fetch [run] [paths...]",
  about: "download the result of a run and check it (default: the newest), or only some of its files",
  summary: "download a run's result or checkpoint",
  options: [
    resultFolderOption,
    ["--checkpoint", "download the newest checkpoint instead"],
    ["--previous", "download the checkpoint before the newest one instead"],
    ["--earlier", "download what was saved before a restart, a move or --resume instead"],
    ["--newer", "download the files that no restart takes instead, such as half of a save"],
  ],
  more: "A path is a file, a folder or a quoted pattern in the result's output, such as scores.json or 'plots/*.png'. These files go to ./NAME-ID-files or into a folder that may exist, but never replace a file there.",
  load: async () => (await import("./fetch.ts")).fetch,
};

export const copyCommand: CommandDefinition = {
  usage: "cp <from> <to>",
  about: "copy files into a running task, or out of any run: dekuper cp RUN:model.pt .",
  summary: "copy files into or out of a run",
  options: [["--worker <number>", "which worker, from 0 (default: 0)"]],
  load: async () => (await import("./ssh.ts")).copy,
};
