/**
 * From a task file and its files to what a pod runs, and to the findings about its scripts. All that reads the text of a
 * user's scripts before a launch is behind this call and `inferTask`, which writes the task file if there is none.
 */

import {
  invalidFieldError,
  type SourceFolder,
  type TaskFile,
  type TaskSpec,
  type TaskWarning,
} from "@dekuper/protocol";
import { absentGpuFindings } from "./command/absent-gpus.ts";
import { multirunHints } from "./command/hydra-multirun.ts";
import { installerVariablesFor, withInstaller, withPrelude } from "./command/installer.ts";
import { scriptSetup } from "./command/interpreter.ts";
import { launcherFindings, type Spread } from "./command/launcher.ts";
import { slurmHints } from "./command/slurm-detection.ts";
import { findCommandSources } from "./command/sources.ts";
import { commandOf, restartCommandOf, type TaskCommand } from "./command/task-command.ts";
import { unreadSweepFindings } from "./command/unread-sweep.ts";
import { carriedWarningsOf } from "./inference/carried-warnings.ts";
import { unusedPackageFilesOf } from "./inference/packages/unused-files.ts";
import type { LabFolders, SharedLink } from "./inference/shared/lab-folders.ts";
import { planSharedFolders } from "./inference/shared/plan.ts";
import { type LocalLayout, planStandIns } from "./inference/stand-ins.ts";

/** Where a project lies. All of it is absent for files that were picked in a browser. */
export interface ProjectPlace {
  /** @internal How the task depends on its project's place on this machine. */
  readonly layout?: LocalLayout | undefined;
  /** @internal The folders that the workstations share, if the market is a lab. */
  readonly lab?: LabFolders | undefined;
  /** @internal The project's symlinks into those folders, whose targets are not among the inputs. */
  readonly sharedLinks?: readonly SharedLink[] | undefined;
  /** @internal Tells whether this machine has a path. */
  readonly existsHere?: ((path: string) => boolean) | undefined;
}

export interface ProjectRequest extends ProjectPlace {
  readonly file: TaskFile;
  readonly inputs: SourceFolder | undefined;
  readonly image: string;
  readonly debianMirror: string | undefined;
  readonly spread: Spread;
  /** Returns the task's variables, which may depend on the code: the command, the setup and the scripts that they reach. */
  readonly variablesFor: (code: readonly string[]) => Readonly<Record<string, string>>;
}

export interface ProjectPlan {
  /** The spec's fields that follow from the scripts. `env` has only the variables that the installer needs. */
  readonly spec: Pick<
    TaskSpec,
    "command" | "restartCommand" | "setup" | "env" | "sharedFolders" | "sharedPaths"
  >;
  readonly command: TaskCommand;
  /** The setup as its author wrote it. */
  readonly setup: string | undefined;
  /** The text of the scripts that the command reaches. */
  readonly scripts: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
  /** Package files among the inputs, such as environment.yml, that neither setup nor command uses. */
  readonly unusedPackageFiles: string[] | undefined;
  readonly warnings: readonly TaskWarning[];
}

/** Reads only scripts and package files. Throws `TASK_FILE_INVALID` if the task has no command. */
export async function planProject(request: ProjectRequest): Promise<ProjectPlan> {
  const { file, inputs, lab, sharedLinks: links = [], existsHere, debianMirror } = request;
  const command = commandOf(file);
  if (command === undefined)
    throw invalidFieldError("command", "nothing", "a command such as python3 /input/train.py");
  const restartCommand = restartCommandOf(file);
  const setup = file.setup === undefined ? undefined : [file.setup].flat().join("\n");
  const sources = await findCommandSources(command, inputs);
  const scripts = sources.map(({ text }) => text);
  const variables = request.variablesFor([command.text, setup ?? "", ...scripts]);
  const shared = await planSharedFolders({ file, variables, inputs, links, lab, existsHere });
  const standIns = await planStandIns({ file, env: variables, inputs, local: request.layout, links });
  const ownSetup = scriptSetup(setup ?? "");
  const installer = { variables: Object.keys(variables), debianMirror };
  return {
    spec: {
      command: [...command.words],
      ...(restartCommand && { restartCommand: [...restartCommand] }),
      ...((setup !== undefined || standIns.length > 0) && {
        setup: withPrelude(standIns, withInstaller(ownSetup, request.image, installer)),
      }),
      env: installerVariablesFor(ownSetup),
      ...shared.spec,
    },
    command,
    setup,
    scripts,
    variables,
    unusedPackageFiles: await unusedPackageFilesOf(`${setup ?? ""}\n${command.text}`, inputs),
    warnings: [
      ...carriedWarningsOf(file, { ...shared.spec, mounts: Object.values(file.volumes ?? {}) }),
      ...shared.warnings,
      ...(await slurmHints(command.text, inputs)),
      ...multirunHints(command.text, scripts),
      ...(await launcherFindings(command, file.translated?.commandText, request.spread, inputs)),
      ...absentGpuFindings(
        [{ path: "", text: command.text }, ...sources],
        variables,
        request.spread.resources.gpus,
      ),
      ...(await unreadSweepFindings(file, command, inputs)),
    ],
  };
}
