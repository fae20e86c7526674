/**
 * Names what a command would take from outside its project on this machine, and will not find in a pod: files, the saved
 * settings of its tools, and variables. Each warning rests on something that exists here. Nothing is uploaded, because any of
 * it may be private: typing the suggested flags is the user's consent.
 */

import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { resolve } from "node:path";
import type { SourceFolder, TaskFile } from "@dekuper/protocol";
import type { TaskWarning } from "../../model/task-problems.ts";
import { LOGIN_VARIABLES } from "../../task/command/missing-logins.ts";
import { commandOf } from "../../task/command/task-command.ts";
import { isKeyPath } from "../../task/inputs/key-files.ts";
import { pathsInCode, pathsInCommand, startFolderOf } from "../../task/project/named-paths.ts";
import { POD_PATH } from "../../task/project/typed-paths.ts";
import type { Env } from "../bucket/address.ts";
import { isWithin } from "../inputs/disk.ts";
import { type Machine, mayHoldLogin, outsideWarning, resolveHere, routeToPod } from "./machine.ts";
import { describeSavedSettings } from "./settings.ts";
import { COMMAND, isShell, readUsage, type Usage } from "./usage.ts";
import { describeVariables } from "./variables.ts";

const MAX_PATH_WARNINGS = 3;
/** Folders of the system, and what only prepares this machine's shell or Python. */
const MACHINE_PATH =
  /^\/(?:(?:var|run|sbin|lib\w*)(?:\/(?!folders\/|tmp\/.)|$)|(?:tmp|opt|home|root|mnt)$)|\/(?:\.cache|\.\w*shrc|\.\w*profile|bin\/[^/]+|bin|conda\.sh)$/;

/** `folder` holds the task file. `known` has the task's other warnings, which are not repeated. */
export async function outsideProjectWarnings(from: {
  readonly file: TaskFile;
  readonly folder: string;
  readonly inputs: SourceFolder;
  readonly spec: Machine["spec"];
  readonly env: Env;
  readonly known: readonly TaskWarning[];
}): Promise<TaskWarning[]> {
  const { file, inputs, spec, env, known } = from;
  const command = (file.translated ?? file.inferred)?.commandText ?? commandOf(file)?.text ?? "";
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
  const usage = await readUsage(command, inputs);
  const has = (wanted: string) => known.some(({ kind }) => kind === wanted);
  // Hugging Face inputs are fetched without giving the token away.
  const covered = has("login-missing") ? LOGIN_VARIABLES : spec.remoteInputs ? ["HF_TOKEN"] : [];
  return [
    ...describePaths(machine, usage.sources.slice(has("path-outside") ? 1 : 0), start),
    ...(await describeSavedSettings(machine, usage)).map((message) => outsideWarning(message)),
    ...(await describeVariables(machine, usage, covered)),
  ];
}

function describePaths(machine: Machine, sources: Usage["sources"], start: string): TaskWarning[] {
  const { root, home, spec, setup } = machine;
  const named = sources.flatMap((source) =>
    (isShell(source)
      ? pathsInCommand(source.text, source.path === COMMAND ? "" : start)
      : pathsInCode(source.text, start)
    )
      .filter(({ path }) => /^(~|\.\.)?\/./.test(path) && !POD_PATH.test(path))
      .map((one) => ({
        ...one,
        source: source.path,
        local: resolveHere({ ...machine, start: root }, one.path),
      })),
  );
  const seen = new Set(named.flatMap(({ isOutput, local }) => (isOutput ? local : [])));
  const warnings: TaskWarning[] = [];
  for (const { typed, source, local } of named) {
    const isInPod =
      MACHINE_PATH.test(local) ||
      setup.includes(typed) ||
      spec.mounts?.some((mount) => isWithin(local, mount));
    const isAbove = local === home || (local !== root && isWithin(root, local));
    if (seen.has(local) || isInPod || isAbove || !existsSync(local)) continue;
    seen.add(local);
    const { inPod, flags } = routeToPod(machine, local);
    const remedy = flags.length > 0 ? `Add \`${flags.join(" ")}\`, and name` : "Name";
    const consent = isKeyPath(local, false) ? " It holds a login, which the provider could then read." : "";
    const fix = {
      missing: typed,
      step: `make ${source} use ${inPod} instead of ${typed}`,
      settings: flags.length > 0 ? [{ name: "inputs", value: local } as const] : [],
    };
    warnings.push(
      outsideWarning(
        `${source} names ${typed}, which exists here but not in the pod. ${remedy} it ${inPod}.${consent}`,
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
