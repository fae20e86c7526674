import type { CommandDefinition } from "../run.ts";

export const marketCommands: readonly CommandDefinition[] = [
  {
    usage: "join <file|url>",
    about: "check a market's network file against the chain, and remember the market",
    options: [["--name <name>", "what to call it here (default: its own name)"]],
    more: "The first market that you join is used from then on. Join again to get a newer list of providers or images.",
    load: async () => (await import("./join.ts")).join,
  },
  {
    usage: "list",
    about: "list the markets that you have joined",
    load: async () => (await import("./choose.ts")).list,
  },
  {
    usage: "use <name>",
    about: "choose the market of all commands; `local` is this machine's own",
    load: async () => (await import("./choose.ts")).use,
  },
  {
    usage: "show [subject]",
    about: "show the market, or any task, node or account in it; needs no key",
    options: [["--all", "read and list everything, even if the RPC needs many requests for that"]],
    more: "The subject is a task's id or transaction, an address, or a node's name. A task has a timeline and a bill, and a node has a track record.",
    load: async () => (await import("./show.ts")).show,
  },
  {
    usage: "issue <amount> <address>",
    about: "put new credits into a member's balance; needs the founder's --key",
    options: [["--coin <amount>", "also send this much of the chain's coin, for gas", "0"]],
    load: async () => (await import("./issue.ts")).issue,
  },
  {
    usage: "successor <address>",
    about: "name who may take over the fee, or `none`; needs its recipient's --key",
    load: async () => (await import("./successors.ts")).nameFeeSuccessor,
  },
  {
    usage: "take-over",
    about: "receive the fee from now on; needs the successor's --key",
    load: async () => (await import("./successors.ts")).takeOverFee,
  },
];
