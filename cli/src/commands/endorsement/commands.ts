import type { CommandDefinition } from "../../context/handler.ts";

export const endorsementCommands: readonly CommandDefinition[] = [
  {
    usage: "add <address>",
    about: "vouch for a node, or renew your endorsement",
    options: [
      ["--for <duration>", "how long it holds, such as 90d (default: 365d)"],
      ["--note <text>", "a public remark of at most 128 bytes"],
      ["--owner <address>", "fail unless this account owns the node"],
      ["--member", "endorse an account, such as a lab's member, and no node"],
    ],
    more: "Users who have chosen you as an endorser then send the node their code, data and secrets. The endorsement ends early if the node changes hands or is retired.",
    load: async () => (await import("./add.ts")).add,
  },
  {
    usage: "revoke <address>",
    about: "withdraw your endorsement of a node or an account",
    options: [["--note <text>", "the public reason, of at most 128 bytes"]],
    load: async () => (await import("./revoke.ts")).revoke,
  },
  {
    usage: "list [address]",
    about: "show your endorsements, or who vouches for an address",
    options: [["--by <endorser>", "show this endorser's, which needs no key"]],
    isDefault: true,
    load: async () => (await import("./list.ts")).list,
  },
];
