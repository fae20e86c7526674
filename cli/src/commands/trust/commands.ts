import type { CommandDefinition } from "../../context/handler.ts";

export const trustCommands: readonly CommandDefinition[] = [
  {
    usage: "show",
    alias: "list",
    about: "show which providers may get your data, and why",
    isDefault: true,
    more: "The policy belongs to this machine and this market.",
    load: async () => (await import("./show.ts")).show,
  },
  {
    usage: "add [node]",
    about: "trust a node, or all nodes that an endorser vouches for",
    options: [["--endorser <address>", "follow this endorser"]],
    more: "Give a node's address, address prefix or name. It can read all that it runs, and may host the controllers of your managed runs. From then on, strangers get a run only with --trust anyone.",
    load: async () => (await import("./edit.ts")).add,
  },
  {
    usage: "remove [node]",
    about: "undo an add or a block, or stop following an endorser",
    options: [["--endorser <address>", "stop following this endorser, even if the market suggests it"]],
    load: async () => (await import("./edit.ts")).remove,
  },
  {
    usage: "block <node>",
    about: "send a node nothing more, whoever vouches for it",
    more: "A block overrides endorsements, --only and --trust anyone. Runs at that node continue until you move or stop them.",
    load: async () => (await import("./edit.ts")).block,
  },
  {
    usage: "reset",
    about: "forget your nodes, endorsers and blocks",
    load: async () => (await import("./edit.ts")).reset,
  },
];
