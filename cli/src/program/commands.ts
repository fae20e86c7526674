/**
 * The usage, options and help text of the consumer, volume, account and local market commands. Each definition imports its
 * handler lazily, so a command line loads only the code that it runs.
 */

import { localMarketHandlerLoader } from "../commands/plugins.ts";
import { csvOption, dateRangeOptions } from "../commands/report-options.ts";
import { approveCommand } from "../commands/runs/approve-command.ts";
import { copyCommand, fetchCommand } from "../commands/runs/fetch-commands.ts";
import { historyCommands } from "../commands/runs/history-commands.ts";
import { repeatCommand } from "../commands/runs/repeat-command.ts";
import { tuneCommand } from "../commands/runs/tune/command.ts";
import { tunedModelCommands } from "../commands/runs/tuned/commands.ts";
import type { CommandDefinition } from "../context/handler.ts";
import { resumeOptions } from "../task/resume-flag.ts";
import { commandsOption, sweepOptions } from "../task/sweep-options.ts";
import { machineOptions, resultFolderOption, taskOptions, trustOption } from "../task/task-options.ts";

export { nodeCommands } from "../commands/node/node-commands.ts";
export { copiesCommands } from "../commands/runs/copies-commands.ts";

const TASK_FORMS = [
  "[options] -- COMMAND...",
  "[options] SCRIPT [-- ARGUMENT...]",
  "[options] TASK_FILE [-- ARGUMENT...]",
  "[options] --commands FILE [TASK_FILE]",
] as const;
const quietOption = ["-q, --quiet", "print only the command's output"] as const;

const waitOption = [
  "--wait",
  "if all providers are busy, wait until one is free (default at a terminal in a lab)",
] as const;

const runOptions = [
  ...taskOptions,
  ["--dry-run", "show the price and launch nothing, like `dekuper plan`"],
  resultFolderOption,
  [
    "-d, --detach",
    "leave the run to the background supervisor once it has a provider, or with --wait at once",
  ],
  quietOption,
  ["--stop-on-exit", "stop the run on Ctrl-C or SIGTERM; the default if CI is set"],
  ...resumeOptions,
  ["--replace", "stop a running run of this name first; its output is saved"],
  ["--new", "start another run even if one with this name is still running"],
  waitOption,
  ...sweepOptions,
] as const;

export const launchCommands: readonly CommandDefinition[] = [
  {
    usage: "run [file] [arguments...]",
    forms: TASK_FORMS,
    about: "launch a task file, a script, or any command after --, follow the log, and download the result",
    summary: "launch a command, a script or a task file",
    examples: [
      "dekuper run --gpu H100:2 -- torchrun train.py",
      "dekuper run train.py --gpu 1 --name baseline -- --lr 0.1",
      "dekuper run task.yaml --resume --detach",
    ],
    options: [...runOptions, commandsOption],
    more: "Dekuper uploads your repository, installs its packages, and runs a command in the folder where you are. For a script such as train.py, it also chooses the launcher, and writes train.task.yaml. Flags never change a task file that you have edited. Ctrl-C and a closed terminal hand the run to a background supervisor. If a run of this name is still running, the command asks on a terminal whether to follow it, replace it, or pay for both. Without a terminal it follows an unchanged run, and refuses a changed one unless you give --replace or --new.",
    load: async () => (await import("../commands/runs/run.ts")).run,
  },
  repeatCommand(runOptions),
  tuneCommand(runOptions),
  ...tunedModelCommands(runOptions),
  {
    usage: "plan [file] [arguments...]",
    forms: TASK_FORMS,
    about: "show which providers can run a task, a script or a command, and what it costs",
    summary: "show what a run would cost, and where it would run",
    examples: [
      "dekuper plan --gpu H100:2 -- torchrun train.py",
      "dekuper plan train.py --gpu 24GB+ --duration 8h",
      "dekuper plan task.yaml --verbose",
    ],
    options: [...taskOptions, waitOption, ...resumeOptions, ...sweepOptions, commandsOption],
    load: async () => (await import("../commands/runs/plan.ts")).plan,
  },
  approveCommand,
  {
    usage: "gpus [gpus...]",
    about:
      "list the market's GPUs, how many are free, and their prices; in a lab, also who uses them and who waits",
    summary: "list the GPUs, their prices, and how many are free",
    examples: ["dekuper gpus", "dekuper gpus H100:8", "dekuper gpus 40GB+"],
    load: async () => (await import("../commands/runs/gpus.ts")).gpus,
  },
  {
    usage: "shell [run] [command...]",
    about: "open a shell in a running task, or with --gpu on a new machine with your project",
    summary: "open a shell in a run, or on a new machine",
    options: [
      ["--worker <number>", "in which worker, from 0 (default: 0)"],
      resultFolderOption,
      waitOption,
      ...machineOptions({
        gpu: "rent a machine with these GPUs until you leave the shell; 0 for none",
        duration: "time limit of that machine (default: 2h)",
      }),
    ],
    more: "A command can follow --. Without a terminal it reads stdin and forwards all bytes unchanged: dekuper shell RUN -- cat FILE > copy",
    load: async () => (await import("../commands/runs/shell.ts")).shell,
  },
  {
    usage: "notebook",
    about: "open JupyterLab on a GPU, with your project",
    options: [
      ["--port <number>", "port on this machine (default: 8888, or a free one)"],
      resultFolderOption,
      waitOption,
      ...machineOptions({
        gpu: "which GPUs, such as H100; 0 for none (default: 1)",
        duration: "time limit (default: 2h)",
      }),
    ],
    more: "The first call writes notebook.task.yaml, which sets the image, the setup and the inputs. What you save comes back while you work. Ctrl-C does not stop it, and the same command connects again.",
    load: async () => (await import("../commands/runs/notebook.ts")).notebook,
  },
];

/** The commands that inspect and manage runs. A `run` argument is a run's name or a prefix of its id. */
export const runCommands: readonly CommandDefinition[] = [
  {
    usage: "status",
    about: "show the runs that are being billed or wait for a provider, and the local market if there is one",
    summary: "show the runs that are being billed",
    options: [["--state <folder>", "folder of the local market (default: in this user's home)"]],
    load: async () => (await import("../commands/runs/status.ts")).status,
  },
  {
    usage: "app",
    about: "open your lab's app on this machine, signed in; Ctrl-C closes it",
    summary: "open your lab's app",
    options: [["--port <port>", "local port (default: the same one each time)"]],
    load: async () => (await import("../commands/app/open.ts")).openApp,
  },
  ...historyCommands,
  {
    usage: "logs [run]",
    findsInAnyProject: true,
    about: "print the log of a run or a sweep (default: the newest run)",
    options: [
      ["-f, --follow", "keep printing until the run has ended"],
      ["-n, --tail <lines>", "start with only the last lines of each worker"],
      ["--worker <number>", "print the log of one worker only, from 0 (default: all)"],
      ["--supervisor", "print the supervisor's decisions and errors instead, for a bug report"],
    ],
    load: async () => (await import("../commands/runs/logs.ts")).logs,
  },
  {
    usage: "stats [run]",
    findsInAnyProject: true,
    about: "show what each worker uses: processors, memory, disk, GPUs (default: the newest active run)",
    summary: "show a run's CPU, memory, disk and GPU usage",
    options: [["--worker <number>", "only one worker, from 0 (default: all)"]],
    load: async () => (await import("../commands/runs/stats.ts")).stats,
  },
  {
    usage: "stacks [run]",
    findsInAnyProject: true,
    about: "show where each rank's Python code is, without disturbing it (default: the newest active run)",
    summary: "show where a run's Python code is",
    options: [
      ["--worker <number>", "only one worker, from 0 (default: all)"],
      ["--all", "also launchers, data loaders and background threads"],
    ],
    load: async () => (await import("../commands/runs/stacks.ts")).stacks,
  },
  {
    usage: "attach [runs...]",
    findsInAnyProject: true,
    about: "follow a run or a sweep again, and download its result (default: the newest run)",
    summary: "follow a run again, and download its result",
    options: [
      quietOption,
      ["-d, --detach", "hand it to the background supervisor instead, unless it has one"],
      ["--metric <name>", "for a sweep: metric that ranks the trials, as in `dekuper run`"],
    ],
    more: "If the run has no supervisor, as after a restart of this machine, the command becomes that: it copies what the run saves, replaces lost providers and calls the webhook. It does not read the task file.",
    load: async () => (await import("../commands/runs/attach.ts")).attach,
  },
  fetchCommand,
  {
    usage: "verify [path]",
    about:
      "check a result, its ZIP archive or one of its files against its receipt and the chain (default: this folder)",
    summary: "check that files are what a provider signed",
    examples: [
      "dekuper verify ./result",
      "dekuper verify result.zip --strict --payer ADDRESS",
      "dekuper verify result/output/model.pt --extract model.receipt.json",
      "dekuper verify model.pt --receipt model.receipt.json",
    ],
    options: [
      ["--receipt <file>", "the receipt (default: receipt.json of the result, or beside the path)"],
      [
        "--strict",
        "also fail on warnings, such as a file beside output/ or a result that the chain has not recorded",
      ],
      ["--task <ids>", "fail unless the files come from this task: its whole id, or several with commas"],
      ["--payer <address>", "fail unless this account paid for the task"],
      ["--extract <file>", "write a receipt that reveals only the verified files"],
    ],
    more: "It needs no key, and works after the provider is gone. A receipt proves who signed the files and was paid, not that the computation was right.",
    load: async () => (await import("../commands/runs/verify.ts")).verify,
  },
  {
    usage: "stop [runs...]",
    about: "end runs or a sweep, and keep what they have written",
    options: [
      ["--all", "stop all runs of your account, also those that wait, but none of its allowances"],
      ["--now", "stop paying at once, without waiting for the last output"],
    ],
    more: "A name means a running run before an ended one, and one that comes from a script, such as train, means only this project's. If it fits several running runs, the command lists them and stops none: give an id then.",
    load: async () => (await import("../commands/runs/stop.ts")).stop,
  },
  {
    usage: "delete [runs...]",
    about:
      "delete the files, checkpoints, logs, settings and keys of runs or a sweep, at their providers and on this machine",
    summary: "delete runs, here and at their providers",
    examples: ["dekuper delete train", "dekuper delete 0x3d3f2b19 0x8a41c07e --yes"],
    more: "Result folders and volumes stay. It asks first if you would lose a result that is not downloaded or a checkpoint, or if another run could no longer be repeated. If a provider does not confirm, the command exits with 1, and later commands ask it again. Without a name, it does only that.",
    load: async () => (await import("../commands/runs/delete.ts")).deleteRuns,
  },
  {
    usage: "extend <run> <time>",
    about: "give a running task more time at the same price: dekuper extend RUN 4h",
    summary: "give a run more time",
    more: "It asks on a terminal. Elsewhere it needs --yes to pass the run's budget.",
    load: async () => (await import("../commands/runs/extend.ts")).extend,
  },
  {
    usage: "move <run>",
    about: "move a running task to another provider, with all that it has saved",
    summary: "move a run to another provider",
    options: [
      ["--to <provider>", "the new provider's name, address or address prefix (default: the best offer)"],
      ["--from <provider>", "the one to leave, if the run has several"],
      trustOption,
    ],
    more: "The command gets SIGTERM, and starts again at the new provider. If that fails, it continues at the old one, or at the next free one if the old lease had to end to pay for the move. The task's budget, rate and choice of providers hold.",
    load: async () => (await import("../commands/runs/move.ts")).move,
  },
  copyCommand,
  {
    usage: "forward <run> <port>",
    findsInAnyProject: true,
    about: "open a port of a running task on this machine: a notebook, TensorBoard, an API",
    summary: "forward a run's port to this machine",
    options: [["--worker <number>", "of which worker, from 0 (default: 0)"]],
    more: "9999:8888 opens port 8888 of the task as port 9999 on this machine.",
    load: async () => (await import("../commands/runs/forward.ts")).forward,
  },
  {
    usage: "ssh-config",
    about: "let ssh, scp, rsync and editors reach each run as NAME.dekuper",
    summary: "set up ssh, rsync and editors for your runs",
    load: async () => (await import("../commands/runs/ssh.ts")).configure,
  },
  {
    usage: "ssh-proxy <host>",
    findsInAnyProject: true,
    about: "connect ssh to a run; ssh calls this after ssh-config",
    isHidden: true,
    load: async () => (await import("../commands/runs/ssh.ts")).proxy,
  },
  {
    usage: "supervise",
    about: "take up each run of this machine that has no supervisor; for a service",
    isHidden: true,
    load: async () => (await import("../commands/runs/supervise.ts")).supervise,
  },
  {
    usage: "control",
    about: "supervise managed runs; a controller calls this in its pod",
    isHidden: true,
    load: async () => (await import("../commands/runs/control.ts")).control,
  },
];

export const completionCommand: CommandDefinition = {
  usage: "completion <shell>",
  about: "print the completion script for bash, zsh or fish",
  choices: ["bash", "zsh", "fish"],
  examples: [
    "source <(dekuper completion bash)",
    "source <(dekuper completion zsh)",
    "dekuper completion fish | source",
  ],
  load: async (command) => (await import("./completion.ts")).completionOf(command.parent ?? command),
};

export const volumeCommands: readonly CommandDefinition[] = [
  {
    usage: "list",
    about: "list the volumes, inputs and caches that providers store for you",
    isDefault: true,
    load: async () => (await import("../commands/runs/volumes.ts")).list,
  },
  {
    usage: "remove <name...>",
    about: "delete volumes at all providers; `cache:` stands for the inputs and all caches",
    options: [["--project <name>", "their project (default: that of this repository)"]],
    load: async () => (await import("../commands/runs/volumes.ts")).remove,
  },
];

export const accountCommands: readonly CommandDefinition[] = [
  {
    usage: "show [address]",
    about: "show your balance, how long it lasts, and the address for new money",
    isDefault: true,
    load: async () => (await import("../commands/account/show.ts")).show,
  },
  {
    usage: "deposit <amount>",
    about: "move tokens into escrow, which pays for runs",
    options: [
      [
        "--from <file>",
        "key of the wallet that pays, which also needs coin for gas (default: your spending key)",
      ],
    ],
    load: async () => (await import("../commands/account/deposit.ts")).deposit,
  },
  {
    usage: "withdraw <amount>",
    about: "send tokens from escrow to any address",
    options: [["--to <address>", "who receives them (default: your spending key's address)"]],
    load: async () => (await import("../commands/account/withdraw.ts")).withdraw,
  },
  {
    usage: "statement [address]",
    about: "list all payments: who got them, for how many seconds, at which rate",
    options: [
      ...dateRangeOptions,
      ["--by-run", "only sum the cost by allowance and run, which is quick"],
      csvOption,
    ],
    load: async () => (await import("../commands/account/statement.ts")).statement,
  },
  {
    usage: "key",
    about: "copy your spending key to or from another machine, or replace it",
    options: [
      ["--export <file>", "write the key to a new file"],
      ["--import <file>", "use the key in a file, such as one saved in the app"],
      ["--rotate", "make a new key, and move the money to it; the old one still stops and fetches its runs"],
      ["--collect", "move what former keys still have to the current one"],
    ],
    load: async () => (await import("../commands/account/key.ts")).key,
  },
];

const localMarketOptions = [
  ["--state <folder>", "folder for all data of the network (default: in this user's home)"],
  ["--providers <count>", "number of providers, each with its own cluster", "2"],
  ["--light", "run pods as local processes, which needs no root (default where Kubernetes cannot run)"],
  ["--kubernetes", "run pods on the embedded Kubernetes, which needs Debian and root"],
  ["--rpc-url <url>", "use this development chain instead of a new one; needs --deployer-key"],
  ["--deployer-key <hex>", "key that deploys the contracts and pays on that chain"],
  ["--kubeconfig <file...>", "use these clusters instead of new ones, one provider each"],
  ["--agent-image <reference>", "with --kubeconfig: the pod agent by digest"],
  ["--image <reference>", "with --kubeconfig: the sample task's image by digest"],
  [
    "--private-host <host...>",
    "let tasks reach these hosts with private addresses, such as a package cache; HOST means port 443, and --apt needs HOST:80",
  ],
] as const;

export const localMarketCommands: readonly CommandDefinition[] = [
  {
    usage: "start",
    about: "start a local market with the app and a sample task; Ctrl-C stops it",
    summary: "start it with the app and a sample task",
    options: localMarketOptions,
    load: localMarketHandlerLoader("start"),
  },
  {
    usage: "up",
    about: "start a local market, or show the running one: chain, contracts and providers",
    summary: "start it in the background",
    options: [...localMarketOptions, ["--dapp", "serve the app too"]],
    load: localMarketHandlerLoader("up"),
  },
  {
    usage: "down",
    about: "stop the local market and delete all its data",
    options: [localMarketOptions[0]],
    load: localMarketHandlerLoader("down"),
  },
  {
    usage: "demo",
    about: "run one sample task on a new local market, print the result, and remove everything",
    summary: "run one sample task on a temporary market",
    options: [
      ...localMarketOptions,
      ["--sample <name>", "train (PyTorch) or hello (a shell script)", "train"],
      ["--task <file>", "another task file"],
      ["--keep", "leave the market running"],
    ],
    load: localMarketHandlerLoader("demo"),
  },
];
