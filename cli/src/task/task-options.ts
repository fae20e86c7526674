/** The options that several of the consumer's commands share, grouped under the headings of the help. */
import { REPEATABLE_OPTION } from "../context/handler.ts";

export const trustOption = [
  "--trust <anyone>",
  "also use nodes outside your trust policy; they can read the run's data",
] as const;

/** Returns the options for a new machine. Each command describes `--gpu` and `--duration` itself, because their defaults differ. */
export const machineOptions = (about: { readonly gpu: string; readonly duration: string }) =>
  [
    "Machine:",
    ["--gpu <gpus>", about.gpu],
    ["--cpu <count>", "vCPUs of each worker"],
    ["--memory <size>", "memory of each worker, such as 64Gi"],
    ["--storage <size>", "disk of each worker, such as 200Gi"],
    "Limits:",
    ["--duration <time>", about.duration],
    ["--budget <amount>", "maximum cost of the run, or of each trial of a sweep"],
    ["--allow <kind>", "launch despite a finding of this kind; can be repeated", REPEATABLE_OPTION],
    "Environment:",
    ["--image <name>", "container image (default: the market's PyTorch)"],
    [
      "--input <path>",
      "also upload this path, or fetch an address such as hf://org/model; can be repeated",
      REPEATABLE_OPTION,
    ],
    [
      "--exclude-output <path>",
      "leave a path or pattern out of snapshots and the result; can be repeated",
      REPEATABLE_OPTION,
    ],
    [
      "--env <name=value>",
      "set a variable for this run; a name alone takes your own value; can be repeated",
      REPEATABLE_OPTION,
    ],
    [
      "--allow-host <host>",
      "let the task reach a host, a set such as huggingface, or '*'; can be repeated",
      REPEATABLE_OPTION,
    ],
    ["--ask-network", "ask again whether this project may reach all hosts"],
    "Packages:",
    [
      "--with <package>",
      "also install a Python package, by name, URL or path; can be repeated",
      REPEATABLE_OPTION,
    ],
    ["--extra <name>", "also install an extra of the project; can be repeated", REPEATABLE_OPTION],
    ["--image-torch", "use the image's torch and Python instead of those that the project pins"],
    [
      "--apt <package>",
      "install a system package, such as ffmpeg or g++; can be repeated",
      REPEATABLE_OPTION,
    ],
    ["--setup <line>", "run a shell line after installing packages; can be repeated", REPEATABLE_OPTION],
    ["--rebuild", "install the packages again instead of using the cached environment"],
    "Providers:",
    [
      "--only <node>",
      "trust and use only this node, by name, address or address prefix; can be repeated",
      REPEATABLE_OPTION,
    ],
    ["--trust-saved", "load saved files beside secrets, even if an untrusted node held them"],
    ["--never <node>", "never use this node; can be repeated", REPEATABLE_OPTION],
    ["--region <name>", "use only nodes in this region; can be repeated", REPEATABLE_OPTION],
    trustOption,
    ["--interruptible", "also use nodes whose owners may preempt the run"],
  ] as const;

export const resultFolderOption = ["--to <folder>", "where the result goes (default: ./NAME-ID)"] as const;

/** The options with which `dekuper plan` and `dekuper run` describe a task. */
export const taskOptions = [
  ...machineOptions({
    gpu: "GPUs of each worker, such as 2, H100, H100:8 or 24GB+",
    duration: "time limit of this run, such as 2h; files of SkyPilot and dstack need it",
  }),
  "Machine:",
  ["--workers <count>", "number of machines that run the command together"],
  ["--per-gpu <count>", "run up to this many of your jobs on one GPU"],
  [
    "--keep <time>",
    "keep the machine this long after the end, such as 15m; the project's next run starts there",
  ],
  "Limits:",
  [
    "--signal <signal>",
    "signal on which the command saves, such as INT; USR1@5m comes 5m before the time limit",
  ],
  ["--retries <count>", "restart a failed command this many times, with the files that it has saved"],
  ["--hang <time>", "restart or stop a stuck run after this long, or only `report` it (default: 10m)"],
  ["--idle <time>", "stop the run if its log is silent for this long, such as 30m"],
  "Managed runs:",
  [
    "--managed",
    "launch a controller that supervises the run while this machine is off; outside a lab, needs --budget and --controller",
  ],
  [
    "--controller <node>",
    "a node that may run the controller, and so could take the budget; can be repeated",
    REPEATABLE_OPTION,
  ],
  ["--controller-disk <size>", "the controller's disk, for two checkpoints of each trial (default: 12Gi)"],
  [
    "--share-bucket-login",
    "give the controller your key for the checkpoint bucket, for runs of more than 7 days",
  ],
  "Run:",
  ["--name <name>", "name of the run (default: that of the task or script)"],
  ["--slurm", "run the script as sbatch would; the default for .sbatch and .slurm"],
  ["--after <run>", "wait until this run has succeeded, and start with its files"],
  ["--save <file>", "write the task with these settings as a task file"],
] as const;
