import type { CommandDefinition } from "../../context/handler.ts";

export const copiesCommands: readonly CommandDefinition[] = [
  {
    usage: "list",
    about: "list the checkpoints, inputs and logs that this machine keeps",
    isDefault: true,
    more: "Checkpoints stay until you clear them, and inputs and logs for 30 days. The final checkpoint of a success is in its result folder, which is never deleted.",
    load: async () => (await import("./copies.ts")).list,
  },
  {
    usage: "clear [runs...]",
    about: "delete the copies of runs that have ended (default: of all)",
    more: "It asks before it deletes a checkpoint, which may be the only copy of the work.",
    load: async () => (await import("./copies.ts")).clear,
  },
];
