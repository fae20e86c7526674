import type { CommandDefinition } from "../../context/handler.ts";
import { resultFolderOption } from "../../task/task-options.ts";

export const fetchCommand: CommandDefinition = {
  usage: "fetch [run]",
  about: "download the result of a run and check it (default: the newest)",
  summary: "download a run's result or checkpoint",
  options: [
    resultFolderOption,
    ["--checkpoint", "download the newest checkpoint instead"],
    ["--previous", "download the checkpoint before the newest one instead"],
    ["--earlier", "download what was saved before a restart, a move or --resume instead"],
    ["--newer", "download the files that no restart takes instead, such as half of a save"],
  ],
  load: async () => (await import("./fetch.ts")).fetch,
};

export const copyCommand: CommandDefinition = {
  usage: "cp <from> <to>",
  about: "copy files into or out of a running task: dekuper cp RUN:model.pt .",
  summary: "copy files into or out of a run",
  options: [["--worker <number>", "which worker, from 0 (default: 0)"]],
  load: async () => (await import("./ssh.ts")).copy,
};
