import type { CommandDefinition } from "../../context/handler.ts";
import { labHandlerLoader } from "../plugins.ts";

export const marketCommands: readonly CommandDefinition[] = [
  {
    usage: "join <invitation|file|url>",
    about: "join a lab by invitation, or any market by its network file",
    options: [["--name <name>", "what to call it here (default: its own name)"]],
    more: "`-` reads the invitation from stdin. A lab, or the first market that you join, is used from then on. Join again to get a newer list of providers or images; a lab's are refreshed by themselves. If your lab has moved, give its new https address.",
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
    usage: "create <name>",
    about: "found a lab's market, and serve it from this machine",
    examples: ["dekuper market create lab --host gpu1.example.org"],
    options: [
      ["--host <host>", "name or IP address at which the others reach this machine"],
      ["--port <port>", "the lab's one TCP port", "4443"],
      ["--rpc-url <url>", "use this existing chain, which the founder cannot rewrite"],
      ["--images <names>", "build only these, such as busybox,agent, or `none`"],
      ["--no-app", "do not build the app"],
      ["--move", "move an existing lab to this --host and --port"],
      ["--new-certificate", "replace an existing lab's TLS key and certificate"],
    ],
    more: "Repeat the command to continue after an interruption, or to upgrade the server and its images. It never overwrites a lab.",
    load: labHandlerLoader("market create"),
  },
  {
    usage: "serve [name|folder]",
    about: "run your lab's server, as its systemd unit does",
    load: labHandlerLoader("market serve"),
  },
  {
    usage: "backup <file>",
    about: "save your lab with its keys, while it runs",
    options: [
      ["--encrypt", "encrypt it with a password, in the format of age (the default)"],
      ["--no-encrypt", "store the founder's keys in the clear"],
    ],
    more: "The password is asked for, or read from the file that DEKUPER_PASSWORD_FILE names.",
    load: labHandlerLoader("market backup"),
  },
  {
    usage: "restore <file>",
    about: "return a lab to its backup, here or on a new machine",
    load: labHandlerLoader("market restore"),
  },
  {
    usage: "allow [host]",
    about: "let tasks reach a host or a registry in your lab's network",
    examples: [
      "dekuper market allow mlflow.example.org:5000",
      "dekuper market allow --registry registry.example.org --ca ca.pem",
    ],
    options: [
      ["--registry", "it has images; write http://HOST:PORT if it has no TLS"],
      ["--ca <file>", "the authorities that sign for all of them, or `none`"],
      ["--remove", "close it again"],
    ],
    more: "Without a port, 443 is opened. Workstations follow within a minute. Without arguments, it lists what is allowed.",
    load: labHandlerLoader("market allow"),
  },
  {
    usage: "invite",
    about: "invite a member or a workstation to your lab",
    examples: ["dekuper market invite --name ada --credits 100", "dekuper market invite --node"],
    options: [
      ["--name <name>", "who is invited (default with --node: its host name)"],
      ["--credits <amount>", "what the member starts with (default: 0)"],
      ["--monthly", "give these credits again each month"],
      ["--node", "invite a workstation"],
      ["--expires <duration>", "how long the invitation is valid (default: 7d)"],
      ["--replace", "replace this name's lost key or invitation"],
      ["--list", "list the invitations instead"],
      ["--revoke <id|name>", "revoke an unused invitation instead"],
    ],
    load: labHandlerLoader("market invite"),
  },
  {
    usage: "members",
    about: "list your lab's members and nodes, with their use",
    load: labHandlerLoader("market members"),
  },
  {
    usage: "remove <name>",
    about: "remove a member or a node from your lab",
    more: "That ends new orders, extensions and gas. Credits stay, and results can still be fetched.",
    load: labHandlerLoader("market remove"),
  },
  {
    usage: "issue <amount> <name|address>",
    about: "put new credits into a member's balance",
    more: "Outside a lab, give an address and the founder's --key.",
    options: [
      ["--coin <amount>", "also send this much of the chain's coin, for gas", "0"],
      ["--monthly", "in a lab: give this amount once in each month, from this one; 0 ends that"],
    ],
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
