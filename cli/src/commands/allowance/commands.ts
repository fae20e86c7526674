import type { CommandDefinition } from "../../context/handler.ts";

export const allowanceCommands: readonly CommandDefinition[] = [
  {
    usage: "give <name> [amount]",
    about: "make a key with a balance of its own, or add to its balance",
    options: [["--export <file>", "write its key to a file, for its holder"]],
    more: "The holder sets DEKUPER_KEY=FILE, and can spend or withdraw that balance and no more. You can list, stop and read its runs, as NAME/RUN. The allowance also gets coin for gas. Without an amount, it gets only that.",
    load: async () => (await import("./give.ts")).give,
  },
  {
    usage: "list",
    about: "show what each allowance has left, has spent, and runs",
    options: [["--all", "also show closed ones that have nothing left"]],
    isDefault: true,
    load: async () => (await import("./list.ts")).list,
  },
  {
    usage: "close <name>",
    about: "stop an allowance's runs, and take its money back",
    options: [["--now", "stop paying at once, without waiting for the last output"]],
    more: "Its key never gets money from you again: giving the same name makes a new key. You can still fetch its results.",
    load: async () => (await import("./close.ts")).close,
  },
];
