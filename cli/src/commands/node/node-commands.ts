import type { CommandDefinition } from "../../context/handler.ts";
import { labHandlerLoader } from "../plugins.ts";
import { csvOption, dateRangeOptions } from "../report-options.ts";
import { DEFAULT_CONFIG_PATH } from "./own-node.ts";
import { withWorkstationDefaults } from "./workstation.ts";

const configOption = ["--config <file>", "the node's configuration", DEFAULT_CONFIG_PATH] as const;

const setupCommands: readonly CommandDefinition[] = [
  {
    usage: "join [invitation]",
    about: "make this machine a node of a lab; - reads the invitation from the standard input",
    options: [
      ["--name <text>", "the node's name, unless the invitation has one (default: the host name)"],
      ["--gpu-rate <amount>", "price of a GPU for an hour (default: 1.00)"],
      ["--cpu-rate <amount>", "price of a vCPU for an hour (default: 0.01)"],
      ["--address <host>", "where the lab reaches this machine (default: found by itself)"],
      ["--kubeconfig <file>", "use this cluster instead of setting one up"],
    ],
    more: "It needs sudo, and asks before it changes anything. Without an invitation, it continues an interrupted join, or upgrades the node to the clone's version. If the lab has moved while this machine was off, give its new https address instead.",
    load: labHandlerLoader("node join"),
  },
  {
    usage: "leave",
    about: "drain this machine's node, and remove all of it but its keys",
    load: labHandlerLoader("node leave"),
  },
  {
    usage: "share [folder]",
    about: "let the lab's tasks read a folder of this workstation; without one, list them",
    examples: ["sudo dekuper node share /mnt/datasets"],
    options: [
      ["--group <name>", "tasks also read what this group may read"],
      ["--user <name>", "tasks also read this user's own files"],
    ],
    more: "Tasks find the folder at the same path, read-only. By default, they read only its world-readable files.",
    load: labHandlerLoader("node share"),
  },
  {
    usage: "unshare <folder>",
    about: "stop sharing a folder with new tasks",
    load: labHandlerLoader("node unshare"),
  },
  {
    usage: "serve",
    about: "run a workstation's cluster and daemon, as its systemd unit does",
    isHidden: true,
    load: labHandlerLoader("node serve"),
  },
  {
    usage: "init",
    about: "make the node's key and its configuration",
    options: [
      ["--dir <folder>", "where they go", "dekuper-node"],
      [
        "--kubeconfig <file>",
        "kubeconfig of the cluster (default: that of the pod in which this runs, or KUBECONFIG)",
      ],
      ["--agent-image <reference>", "image of the pod agent, by digest; the cluster must be able to pull it"],
      ["--name <text>", "your name as a provider"],
      ["--region <text>", "such as 'Berlin, DE'"],
      ["--owner <address>", "address that receives the pay; keep its key off this machine"],
      ["--gpu-rate <amount>", "price of a GPU for an hour, such as 2.00"],
      ["--cpu-rate <amount>", "price of a vCPU for an hour, such as 0.05"],
      ["--address <host>", "public name or address of this machine; none to sell through relays"],
    ],
    more: "On a terminal it asks for missing options.",
    load: async () => (await import("./init.ts")).init,
  },
];

const ownNodeCommands: readonly CommandDefinition[] = [
  {
    usage: "start",
    about: "register the node and rent it out until it is stopped",
    options: [
      configOption,
      ["--create-key", "make the node's key and its password if it has never run"],
      ["--check", "only check that a daemon would start with these settings, also beside a running one"],
    ],
    load: async () => (await import("./start.ts")).start,
  },
  {
    usage: "price",
    about: "show or change the node's prices",
    options: [
      configOption,
      ["--gpu-rate <amount>", "price of a GPU for an hour"],
      ["--model <gpu>", "with --gpu-rate: only for this model, such as H100"],
      ["--cpu-rate <amount>", "price of a vCPU for an hour"],
      ["--reset", "drop the prices that the owner set in the app, and use the configured ones"],
    ],
    load: async () => (await import("./price.ts")).price,
  },
  {
    usage: "status [node]",
    about: "show the offer, runs and earnings of a node (default: your own; `all` lists the market)",
    options: [configOption],
    load: async () => (await import("./status.ts")).status,
  },
  {
    usage: "earnings",
    about: "show what your node has earned, by day, model or consumer",
    options: [
      configOption,
      ["--by <group>", "day, model or consumer (default: day; in CSV, all three)"],
      ...dateRangeOptions,
      csvOption,
    ],
    load: async () => (await import("./earnings.ts")).earnings,
  },
  {
    usage: "why",
    about: "show which requests your node took, and why not the others (default: of the last week)",
    options: [configOption, ...dateRangeOptions],
    load: async () => (await import("./why.ts")).why,
  },
  {
    usage: "drain",
    about: "take no more orders, for example before maintenance",
    options: [
      configOption,
      ["--by <time>", "let the runs save and end then: now, 2h, or 2026-01-31T18:00Z (default: never)"],
      ["--controllers", "in a lab, also end the controllers of managed runs at that time"],
    ],
    more: "A drain outlasts restarts, until `dekuper node resume`. Saving can take some minutes after the deadline.",
    load: async () => (await import("./drain.ts")).drain,
  },
  {
    usage: "resume",
    about: "take orders again after a drain",
    options: [configOption],
    load: async () => (await import("./drain.ts")).resume,
  },
  {
    usage: "doctor",
    about: "check whether the cluster can run tasks safely, and the node's ports, RPC and gas",
    options: [
      configOption,
      ["--kubeconfig <file>", "kubeconfig of a cluster that has no configuration yet"],
      ["--agent-image <reference>", "image of the pod agent, by digest; the cluster must be able to pull it"],
    ],
    load: async () => (await import("./doctor.ts")).doctor,
  },
  {
    usage: "backup <file>",
    about: "save the node's key and state, also while it runs; - is the standard output",
    options: [configOption],
    load: async () => (await import("./backup.ts")).backup,
  },
  {
    usage: "restore <file>",
    about: "let the daemon's next start take over a backup; - is the standard input",
    options: [configOption],
    load: async () => (await import("./backup.ts")).restore,
  },
  {
    usage: "withdraw <amount>",
    about: "send what your nodes have earned to any address; needs the owner's --key",
    options: [["--to <address>", "who receives it (default: the owner)"]],
    load: async () => (await import("../account/withdraw.ts")).withdrawEarnings,
  },
  {
    usage: "retire <node>",
    about: "remove a node from the market for ever; needs the owner's --key",
    options: [["--abandon", "retire it although consumers may lose runs or results"]],
    load: async () => (await import("./retire.ts")).retire,
  },
  {
    usage: "successor <node> <address>",
    about: "name who may take over a node, or `none`; needs the owner's --key",
    load: async () => (await import("../market/successors.ts")).nameNodeSuccessor,
  },
];

export const nodeCommands: readonly CommandDefinition[] = [
  ...setupCommands,
  ...ownNodeCommands.map(withWorkstationDefaults),
  {
    usage: "take-over <node>",
    about: "become the owner of a node; needs the successor's --key",
    load: async () => (await import("../market/successors.ts")).takeOverNode,
  },
];
