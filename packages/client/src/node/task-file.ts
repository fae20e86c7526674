/**
 * Turns a task file on disk into a task that can be ordered. `readTaskFile` only parses and validates the file. `loadTask`
 * also resolves the image, collects the inputs and checks access to buckets, so that such problems surface before anything
 * is paid. It first reads what is on this machine, and uses a login only once the task has passed the gate in `access/`.
 */

import { existsSync } from "node:fs";
import { basename, dirname, parse, relative, resolve } from "node:path";
import { localWarnings, readLayout } from "@dekuper/project/node";
import type { LabFolders } from "@dekuper/project/paths";
import { canHaveStandIns, sharedFoldersFor } from "@dekuper/project/paths";
import {
  DekuperError,
  isDekuperError,
  type Network,
  parseTaskFile,
  type SourceFolder,
  type TaskFile,
  withLine,
} from "@dekuper/protocol";
import { threadSealer } from "@dekuper/protocol/node";
import type { Hex } from "viem";
import type { TokenInfo } from "../chain/account.ts";
import { locateVolumes } from "../data/volumes/project.ts";
import type { SpendingKey } from "../model/keys.ts";
import { copyTargetOf } from "../task/client-settings.ts";
import { variablesOf } from "../task/env/task-variables.ts";
import { requireNoRoles, withRole } from "../task/roles.ts";
import type { EarlierRuns } from "../task/sources/run-inputs.ts";
import { type PreparedTask, prepareTask } from "../task/task.ts";
import { withPinningStep } from "../task/version-pins.ts";
import { checkAccess } from "./access/check.ts";
import type { AccessOptions } from "./access/gate.ts";
import { checkCheckpointBucket, checkpointBucket } from "./bucket/checkpoints.ts";
import { chunkCache } from "./chunk-cache.ts";
import { copyStoreOf } from "./copy-store.ts";
import { readEnvFiles } from "./env-files.ts";
import { expiringLoginWarnings } from "./hub-login.ts";
import { gitStateOf, readCheckoutStatus } from "./inputs/git-state.ts";
import { summariseInputs, walkLocalInputs } from "./inputs.ts";
import { indexHostsOf } from "./package-index.ts";
import { chooseProject, existingVolumes, type KnownProjects } from "./project-name.ts";
import {
  changedDownloadWarnings,
  restorationOf,
  restoredLayoutOf,
  withRecordedVariables,
} from "./provenance/restoration.ts";
import { readPrivacy } from "./provenance/shareable.ts";
import { realFolder } from "./repository.ts";
import { checkOutputTarget } from "./results.ts";
import { readSettingsFile, whyUnreadable } from "./settings-file.ts";
import { pinRemoteInputs } from "./sources/table.ts";
import { resolveTaskImage } from "./task-image.ts";

/** File names that say nothing about a task. The folder's name is used instead. */
const GENERIC_FILE_NAME = /^(task|dekuper|job|config)$/i;

interface ReadOptions {
  /** Replaces the file's time limit. */
  readonly duration?: string | undefined;
  /** Values for the variables in the paths and the image of a SkyPilot file. They do not become part of the task's `env`. */
  readonly env?: Readonly<Record<string, string>> | undefined;
}

/**
 * Reads and validates a task file. Errors name the line and the field at fault.
 *
 * @example
 * const file = await readTaskFile("task.yaml", { duration: "2h" });
 * const run = await dekuper.run("task.yaml", { file });
 */
export async function readTaskFile(path: string, options: ReadOptions = {}): Promise<TaskFile> {
  return parseTaskFileAt(path, await readTaskFileText(path), options);
}

async function readTaskFileText(path: string): Promise<string> {
  return readSettingsFile(path).catch((cause) => {
    if (isDekuperError(cause)) throw cause;
    const why = whyUnreadable(cause);
    const message = why === undefined ? `There is no task file ${path}.` : `The task file ${path} ${why}.`;
    throw new DekuperError("TASK_FILE_MISSING", message, { details: { path }, cause });
  });
}

function parseTaskFileAt(path: string, text: string, { duration, env }: ReadOptions = {}): TaskFile {
  const { base, dir } = parse(resolve(path));
  const context = { duration, env, workingFolder: relative(dir, ".") };
  return parseTaskFile(text, base, defaultTaskNameAt(path), context);
}

/** Returns the name of a task whose file has none. */
export function defaultTaskNameAt(path: string): string {
  const { name, dir } = parse(resolve(path));
  const own = name.replace(/\.?dstack$/, "");
  return own === "" || GENERIC_FILE_NAME.test(own) ? basename(dir) : own;
}

/** Prepares a task file for ordering: reads it, resolves its image and collects its inputs. */
export async function loadTask(from: {
  readonly path: string;
  readonly network: Network;
  readonly token: Pick<TokenInfo, "symbol" | "decimals">;
  readonly key: SpendingKey;
  /** The parsed file, if the caller has read it already. Default: read from `path`. */
  readonly file?: TaskFile | undefined;
  /** Files to use instead of the local inputs that the task file lists. */
  readonly inputs?: SourceFolder | undefined;
  /** Supplies the variables that the task's `env` lists without a value. */
  readonly env?: Readonly<Record<string, string | undefined>> | undefined;
  /** Where earlier runs are found, for inputs such as `run://train/model`. */
  readonly runs?: Omit<EarlierRuns, "key"> | undefined;
  /** The salt of an earlier run whose data this run continues from: see `replaceRun`. Default: a random salt. */
  readonly salt?: Hex | undefined;
  /**
   * A cache folder that records what this machine has uploaded. If set, nodes retain the project's inputs and caches for
   * its next run.
   */
  readonly memoFolder?: string | undefined;
  /** Asks before the task first uses something outside its project. Without it, such a task fails with `NOT_ALLOWED`. */
  readonly confirmAccess?: AccessOptions["confirmAccess"];
  /** @internal */
  readonly projects?: KnownProjects | undefined;
  /** @internal */
  readonly access?: AccessOptions | undefined;
  /** @internal */
  readonly lab?: LabFolders | undefined;
  readonly signal?: AbortSignal | undefined;
}): Promise<PreparedTask> {
  const { path, network, key, memoFolder, signal } = from;
  const text = from.file === undefined ? await readTaskFileText(path) : "";
  const read = from.file ?? parseTaskFileAt(path, text);
  const folder = dirname(resolve(path));
  try {
    requireNoRoles(read);
    const restored = restorationOf(read);
    const found = await readEnvFiles(read, folder, from.env);
    const envFiles = restored ? withRecordedVariables(found, read) : found;
    const file = { ...read, env: variablesOf(read, from.env, envFiles) };
    const files = restored?.inputs ?? from.inputs;
    const given = files && { ...files, leftOut: [], commits: [], warnings: restored?.warnings ?? [] };
    const sharedFolders = sharedFoldersFor(file, from.lab);
    // The setup creates the links into shared folders, so they need a shell.
    const labOf = (own: TaskFile) =>
      from.lab && canHaveStandIns(own)
        ? { ...from.lab, folders: sharedFoldersFor(own, from.lab) }
        : undefined;
    const local = given
      ? { walked: [], sharedLinks: restored?.layout?.sharedLinks ?? [], finish: async () => given }
      : await walkLocalInputs(file, folder, path, signal, labOf(file));
    const walk = async (seat: TaskFile) =>
      given ? [] : (await walkLocalInputs(seat, folder, path, signal, labOf(seat))).walked;
    const access = await checkAccess({ ...from, file: read, variables: file.env, envFiles, ...local, walk });
    const copyTo = copyTargetOf(file);
    const isShared = read.project === undefined && (memoFolder ?? read.volumes) !== undefined;
    const volumes = Object.keys(read.volumes ?? {});
    const existing = from.runs && existingVolumes({ ...from.runs, key, signal });
    const [
      { image, login, imageCuda },
      inputs,
      { remoteInputs, remoteBytes, runInputs, signInputs, hubLogin },
      project,
      bucketHost,
      publicOutput,
      checkout,
    ] = await Promise.all([
      resolveTaskImage(file, network, from.env),
      local.finish(),
      pinRemoteInputs({
        file,
        env: from.env,
        runs: from.runs && { ...from.runs, key },
        beforeLogin: access.beforeLogin,
        signal,
      }),
      isShared ? chooseProject({ folder, volumes, known: from.projects, existing }) : undefined,
      file.checkpoints && checkCheckpointBucket(file.checkpoints, from.env, signal),
      copyTo ? checkOutputTarget(copyTo, from.env, signal) : undefined,
      given ? undefined : readCheckoutStatus(realFolder(folder), signal),
    ]);
    await access.finish(inputs, project);
    const layout = restored
      ? restoredLayoutOf(restored)
      : await readLayout({ file, folder, inputs, env: from.env, network, sharedFolders });
    const task = await prepareTask({
      ...from,
      env: access.shell,
      layout,
      sharedLinks: local.sharedLinks,
      existsHere: existsSync,
      file: restored?.pins.length ? withPinningStep(read) : read,
      pins: restored?.pins,
      envFiles,
      image,
      imageCuda: imageCuda ?? restored?.imageCuda,
      login,
      inputs,
      remoteInputs,
      remoteBytes,
      runInputs,
      hubLogin,
      bucketHost,
      defaultIndex: () => indexHostsOf(process.env),
      sealer: threadSealer,
      project: project?.name,
      memoOf: memoFolder === undefined ? undefined : (own) => chunkCache(memoFolder, own),
    });
    const known = [
      ...(task.warnings ?? []),
      ...(layout?.warnings ?? []),
      // `export --publish` has a flag of its own for this.
      ...(publicOutput && from.access?.typed?.output !== copyTo ? [publicOutput] : []),
      ...(await expiringLoginWarnings(task, from.env)),
      ...(inputs.warnings ?? []),
      ...(project?.warnings ?? []),
      ...(restored
        ? changedDownloadWarnings(restored, task.spec)
        : await localWarnings({ file: read, folder, inputs, spec: task.spec, env: from.env })),
    ];
    const inputFacts = summariseInputs(inputs);
    const { projectPaths = [], pythonPath = [], environments = [] } = layout ?? {};
    const written = {
      file: read,
      ...(await readPrivacy(folder, found)),
      ...(restored?.origin ?? { ...(checkout && gitStateOf(checkout, inputs)), commits: inputs.commits }),
      uploads: task.inputs && { files: inputFacts?.files ?? 0, bytes: inputFacts?.bytes ?? 0 },
      layout: { projectPaths, pythonPath, environments, sharedLinks: local.sharedLinks ?? [] },
      typed: from.access?.typed,
    };
    return {
      ...(from.runs ? await locateVolumes(task, { ...from.runs, key, signal }) : task),
      ...access.fieldsOf(task, known),
      inputFacts,
      written,
      ...("resultFolders" in inputs && { resultFolders: inputs.resultFolders }),
      signInputs,
      ...(copyTo && { copyStore: await copyStoreOf(copyTo, from.env) }),
      ...(publicOutput && { isCopyPublic: true }),
      ...(file.checkpoints && { bucket: checkpointBucket(file.checkpoints, from.env) }),
    };
  } catch (error) {
    if (!isDekuperError(error)) throw error;
    if (read.group !== undefined) throw await locateInRole(error, read, path);
    throw from.file === undefined ? withLine(error, text, basename(path)) : error;
  }
}

/** Adds the role and the line to an error about a field of a replica. */
async function locateInRole(error: DekuperError, file: TaskFile, path: string): Promise<DekuperError> {
  const named = withRole(error, file);
  try {
    return file.translated ? named : withLine(named, await readTaskFileText(path), basename(path));
  } catch {
    return named; // a program may have built the task without a file
  }
}
