import type { CommandDefinition } from "../../context/handler.ts";

export const copiesCommands: readonly CommandDefinition[] = [
  {
    usage: "list",
    about: "list the checkpoints, inputs and logs that this machine keeps, and until when",
    isDefault: true,
    more: "A checkpoint stays for 7 days after a success, and otherwise for 30 days. It goes no sooner than 7 days after the command has said so. Result folders are never deleted.",
    load: async () => (await import("./copies.ts")).list,
  },
  {
    usage: "clear [runs...]",
    about: "delete the copies of runs that have ended (default: of all)",
    more: "It asks before it deletes a checkpoint, which may be the only copy of the work.",
    load: async () => (await import("./copies.ts")).clear,
  },
];
