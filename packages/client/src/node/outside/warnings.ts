/**
 * Names what a command would take from outside its project on this machine, and will not find in a pod: files, the saved
 * settings of its tools, and variables. Each warning rests on something that exists here. Nothing is uploaded, because any of
 * it may be private: typing the suggested flags is the user's consent.
 */

import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { resolve } from "node:path";
import type { Network, SourceFolder, TaskFile } from "@dekuper/protocol";
import { sharedFolderOf } from "@dekuper/protocol/internal";
import type { TaskWarning } from "../../model/task-problems.ts";
import { LOGIN_VARIABLES } from "../../task/command/missing-logins.ts";
import { usesSlurm } from "../../task/command/slurm-detection.ts";
import { commandOf } from "../../task/command/task-command.ts";
import { isKeyPath } from "../../task/inputs/key-files.ts";
import {
  isWithinFolder,
  pathsInCode,
  pathsInCommand,
  startFolderOf,
} from "../../task/project/named-paths.ts";
import { canHaveStandIns } from "../../task/project/stand-ins.ts";
import { POD_PATH } from "../../task/project/typed-paths.ts";
import { COMMAND, isShell, readUsage, type Usage } from "../../task/project/usage.ts";
import { SITE_FOLDERS } from "../../task/slurm/site-folders.ts";
import type { Env } from "../bucket/address.ts";
import { isWithin } from "../inputs/disk.ts";
import { type ObservedLayout, observeLayout } from "./layout.ts";
import { type Machine, mayHoldLogin, outsideWarning, resolveHere, routeToPod } from "./machine.ts";
import { describeSavedSettings } from "./settings.ts";
import { describeUnsetVariables } from "./unset-variables.ts";
import { describeVariables, isPassable } from "./variables.ts";

const MAX_PATH_WARNINGS = 3;
/** Folders of the system, and what only prepares this machine's shell or Python. */
const MACHINE_PATH =
  /^\/(?:(?:var|run|sbin|lib\w*)(?:\/(?!folders\/|tmp\/.)|$)|(?:tmp|opt|home|root|mnt)$)|\/(?:\.cache|\.\w*shrc|\.\w*profile|bin\/[^/]+|bin|conda\.sh)$/;

interface LocalTask {
  readonly file: TaskFile;
  /** The folder that holds the task file. */
  readonly folder: string;
  readonly inputs: SourceFolder;
  readonly spec: Machine["spec"];
  readonly env: Env;
}

async function survey(from: LocalTask): Promise<{ machine: Machine; usage: Usage; start: string }> {
  const { file, inputs, spec, env } = from;
  const own = commandOf(file)?.text ?? "";
  // The text that is shown for a batch script lacks its folder.
  const command = usesSlurm(own) ? own : ((file.translated ?? file.inferred)?.commandText ?? own);
  const root = resolve(from.folder, file.inputs?.find(({ to }) => to === "")?.from ?? ".");
  const setup = [file.setup ?? []].flat().join("\n");
  const start = startFolderOf(command);
  const machine = {
    env,
    home: env.HOME || homedir(),
    root,
    start: resolve(root, start),
    inputs,
    spec,
    setup,
  };
  return { machine, usage: await readUsage(command, inputs), start };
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

/** `known` has the task's other warnings, which are not repeated. */
export async function outsideProjectWarnings(
  from: LocalTask & { readonly known: readonly TaskWarning[]; readonly layout?: ObservedLayout | undefined },
): Promise<TaskWarning[]> {
  const { file, spec, known, layout } = from;
  const { machine, usage, start } = await survey(from);
  const command = commandOf(file)?.text ?? "";
  const has = (wanted: string) => known.some(({ kind }) => kind === wanted);
  // Hugging Face inputs are fetched without giving the token away.
  const covered = has("login-missing") ? LOGIN_VARIABLES : spec.remoteInputs ? ["HF_TOKEN"] : [];
  const isBatch = usesSlurm(command);
  const variables = await describeVariables(
    machine,
    usage,
    [...covered, ...(isBatch ? SITE_FOLDERS.keys() : [])],
    layout?.pythonPath,
  );
  const setHere = Object.keys(from.env).filter((name) => from.env[name] && isPassable(name));
  return [
    ...describePaths(machine, usage.sources.slice(has("path-outside") ? 1 : 0), start, layout?.spellings),
    ...(await describeSavedSettings(machine, usage)).map((message) => outsideWarning(message)),
    ...variables,
    ...(isBatch ? describeUnsetVariables(machine, usage, command, [...(file.swept ?? []), ...setHere]) : []),
  ];
}

/** `spellings` are the paths of the project that its layout has dealt with. */
function describePaths(
  machine: Machine,
  sources: Usage["sources"],
  start: string,
  spellings: readonly string[] = [],
): TaskWarning[] {
  const { root, home, spec, setup } = machine;
  const named = sources.flatMap((source) =>
    (isShell(source)
      ? pathsInCommand(source.text, source.path === COMMAND ? "" : start)
      : pathsInCode(source.text, start)
    )
      .filter(({ path }) => /^(~|\.\.)?\/./.test(path) && !POD_PATH.test(path))
      .map((one) => {
        const spelling = spellings.find((path) => isWithinFolder(one.path, path));
        const path = spelling === undefined ? one.path : `.${one.path.slice(spelling.length)}`;
        const local = resolveHere({ ...machine, start: root }, path);
        return { ...one, source: source.path, local, isLinked: spelling !== undefined };
      }),
  );
  const seen = new Set(named.flatMap(({ isOutput, local }) => (isOutput ? local : [])));
  const warnings: TaskWarning[] = [];
  for (const { typed, source, local, isLinked } of named) {
    const isInPod =
      MACHINE_PATH.test(local) ||
      setup.includes(typed) ||
      sharedFolderOf(typed, spec.sharedFolders) !== undefined ||
      spec.mounts?.some((mount) => isWithin(local, mount));
    const isAbove = local === home || (local !== root && isWithin(root, local));
    if (seen.has(local) || isInPod || isAbove || !existsSync(local)) continue;
    seen.add(local);
    const { inPod, flags } = routeToPod(machine, local);
    if (isLinked && flags.length === 0) continue;
    const adding = `Add \`${flags.join(" ")}\``;
    const remedy = isLinked ? adding : `${flags.length > 0 ? `${adding}, and name` : "Name"} it ${inPod}`;
    const consent = isKeyPath(local, false) ? " It holds a login, which the provider could then read." : "";
    const fix = {
      missing: typed,
      step: isLinked ? undefined : `make ${source} use ${inPod} instead of ${typed}`,
      settings: flags.length > 0 ? [{ name: "inputs", value: local } as const] : [],
    };
    warnings.push(
      outsideWarning(
        `${source} names ${typed}, which exists here but not in the pod. ${remedy}.${consent}`,
        mayHoldLogin(machine, local) ? undefined : fix,
      ),
    );
  }
  const more = warnings.length - MAX_PATH_WARNINGS;
  return more > 1
    ? [
        ...warnings.slice(0, MAX_PATH_WARNINGS),
        outsideWarning(`The code names ${more} more paths that only this machine has.`),
      ]
    : warnings;
}
