/** Compares what a task's command uses with what this machine has outside the project: its place, and the shell's variables. */

import { homedir } from "node:os";
import { resolve } from "node:path";
import {
  type Network,
  type SourceFolder,
  type TaskFile,
  type TaskWarning,
  usesSlurm,
} from "@dekuper/protocol";
import { missingGpuWarnings } from "../command/missing-gpu.ts";
import { commandOf } from "../command/task-command.ts";
import { startFolderOf } from "../inference/named-paths.ts";
import { canHaveStandIns } from "../inference/stand-ins.ts";
import { readUsage, type Usage } from "../inference/usage.ts";
import { SITE_FOLDERS } from "../slurm/site-folders.ts";
import { type ObservedLayout, observeLayout } from "./layout.ts";
import type { Env, Machine } from "./machine.ts";
import { describeUnsetInList, describeUnsetVariables } from "./unset-variables.ts";
import { unpassedVariableFindings } from "./variables.ts";

interface LocalTask {
  readonly file: TaskFile;
  /** The folder that holds the task file. */
  readonly folder: string;
  readonly inputs: SourceFolder;
  readonly spec: Machine["spec"];
  readonly env: Env;
}

async function survey(from: LocalTask): Promise<{ machine: Machine; usage: Usage }> {
  const { file, inputs, spec, env } = from;
  const own = commandOf(file)?.text ?? "";
  // The text that is shown for a batch script lacks its folder.
  const command = usesSlurm(own) ? own : ((file.translated ?? file.inferred)?.commandText ?? own);
  const root = resolve(from.folder, file.inputs?.find(({ to }) => to === "")?.from ?? ".");
  const setup = [file.setup ?? []].flat().join("\n");
  const machine = {
    env,
    home: env.HOME || homedir(),
    root,
    start: resolve(root, startFolderOf(command)),
    inputs,
    spec,
    setup,
  };
  return { machine, usage: await readUsage(command, inputs) };
}

/** Returns what a pod can recreate of the project's place on this machine. `file.env` must have the variables' values. */
export async function readLayout(from: {
  readonly file: TaskFile & { readonly env: Record<string, string> };
  readonly folder: string;
  readonly inputs: SourceFolder & { readonly leftOut: readonly string[] };
  readonly env: Env | undefined;
  readonly network: Pick<Network, "light">;
  readonly sharedFolders?: string[];
}): Promise<ObservedLayout | undefined> {
  const { file, inputs, env = {}, network } = from;
  if (!canHaveStandIns(file)) return undefined;
  const spec = {
    env: file.env,
    mounts: Object.values(file.volumes ?? {}),
    sharedFolders: from.sharedFolders,
  };
  const { machine, usage } = await survey({ ...from, spec, env });
  return observeLayout(machine, usage, {
    leftOut: inputs.leftOut,
    isIsolated: network.light !== "processes",
  });
}

type TaskInShell = Omit<LocalTask, "env"> & { readonly env: Env | undefined };

/** Names what a task's code has on this machine, and will lack in its pod: a GPU, or the shell's variables. */
export async function localWarnings(from: TaskInShell): Promise<TaskWarning[]> {
  return [...(await missingGpuWarnings(from.file, from.inputs)), ...(await environmentWarnings(from))];
}

export async function environmentWarnings(from: TaskInShell): Promise<TaskWarning[]> {
  const { file, env } = from;
  if (env === undefined && !file.isListed) return [];
  const { machine, usage } = await survey({ ...from, env: env ?? {} });
  const command = commandOf(file)?.text ?? "";
  if (!usesSlurm(command))
    return [
      ...unpassedVariableFindings(machine, usage),
      ...(file.isListed ? describeUnsetInList(machine, usage) : []),
    ];
  return [
    ...unpassedVariableFindings(machine, usage, [...SITE_FOLDERS.keys()]),
    ...describeUnsetVariables(machine, usage, command),
  ];
}
