/** The options that several of the consumer's commands share. */
import { REPEATABLE_OPTION } from "./run.ts";

export const gpuOption = ["--gpu <gpus>", "GPUs of each worker, such as H100 or 8x H100"] as const;
export const machineOptions = [
  ["--cpu <count>", "vCPUs of each worker"],
  ["--memory <size>", "memory of each worker, such as 64Gi"],
  ["--storage <size>", "disk of each worker, such as 200Gi"],
  ["--budget <amount>", "highest price of the whole run; in a sweep, of each trial"],
  ["--image <name>", "container image (default: the market's PyTorch)"],
  [
    "--input <path>",
    "also upload this path, or fetch an address such as hf://org/model; can be repeated",
    REPEATABLE_OPTION,
  ],
  [
    "--allow-host <host>",
    "let the task reach a host, a set such as huggingface, or '*'; can be repeated",
    REPEATABLE_OPTION,
  ],
] as const;
export const workersOption = [
  "--workers <count>",
  "number of machines that run the command together",
] as const;
export const envOption = [
  "--env <name=value>",
  "set a variable for this run; a name alone takes your own value; can be repeated",
  REPEATABLE_OPTION,
] as const;
export const durationOption = [
  "--duration <time>",
  "time limit of this run, such as 2h; files of SkyPilot and dstack need it",
] as const;
export const keepMachineOption = [
  "--keep <time>",
  "keep the machine this long after the end, such as 15m; the project's next run starts there",
] as const;
export const providerOptions = [
  ["--only <node>", "use only this node, by its address; can be repeated", REPEATABLE_OPTION],
  ["--never <node>", "never use this node; can be repeated", REPEATABLE_OPTION],
  ["--region <name>", "use only nodes that name this region; can be repeated", REPEATABLE_OPTION],
] as const;
export const resultFolderOption = ["--to <folder>", "where the result goes (default: ./NAME-ID)"] as const;

/** The options with which `dekuper plan` and `dekuper run` describe a task. */
export const taskOptions = [
  ...[
    gpuOption,
    workersOption,
    ...machineOptions,
    envOption,
    durationOption,
    keepMachineOption,
    ...providerOptions,
  ],
  ["--managed", "launch a controller that supervises the run while this machine is off; needs a budget"],
  [
    "--controller <node>",
    "a node that may run the controller, and so could take the budget; can be repeated",
    REPEATABLE_OPTION,
  ],
  ["--save <file>", "write the task with these settings as a task file"],
] as const;
