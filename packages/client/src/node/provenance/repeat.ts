/**
 * Turns a run's record into a task that does the same work, and that the loader treats like any other.
 *
 * A run of this machine keeps its project and the access that its user typed. A colleague's result folder becomes a project
 * of its own with no grants, so that the gate asks about everything that it takes from this machine, as for a cloned task file.
 */

import { hash } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir, mkdtemp, realpath, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import {
  DekuperError,
  isLabImage,
  type Network,
  parseImage,
  type TaskFile,
  type TaskWarning,
  TOKEN_DECIMALS,
} from "@dekuper/protocol";
import { formatUnits, type Hex } from "viem";
import { escapeControls } from "../../model/access.ts";
import type { Provenance } from "../../model/provenance.ts";
import { chosenBudgetOf } from "../../run/budget.ts";
import type { RunOverview } from "../../run/overview.ts";
import { machineFactsOf } from "../../run/provenance/describe.ts";
import { mapTexts, NOT_RESTORED, SECRET_PLACEHOLDER } from "../../run/provenance/written-task.ts";
import { shortIdOf } from "../../run/submission.ts";
import { imageNameOf } from "../../task/task.ts";
import { pinsOf, unpinnedClonesOf } from "../../task/version-pins.ts";
import type { TypedAccess } from "../access/request.ts";
import { openArchive } from "./archive.ts";
import { findSources, notRepeatableError, type RepeatSource, type SourceSearch } from "./find-sources.ts";
import { notRestored, type RepeatingFile, type Restoration } from "./restoration.ts";
import { restoreFiles } from "./restore-files.ts";

const MAX_NAME_LENGTH = 63;
const NAME_SUFFIX = "-repeat";

/** The restored files last until it is disposed of. A run has its own copy once it is stored. */
export interface Repeat extends AsyncDisposable {
  /** The path of the task file, which need not exist. Its folder is the project. */
  readonly path: string;
  readonly file: RepeatingFile;
  readonly typed: TypedAccess;
  /** The run whose choice of providers holds. */
  readonly derivedFrom: Hex | undefined;
  /** The record of the run, or of its lead. */
  readonly original: Provenance;
  /** The argument that means the same run later too. */
  readonly source: string;
}

export interface RepeatOptions {
  /** A copy of the project, for the files that the run's record only lists, such as a data set. */
  readonly files?: string | undefined;
  /** The secrets that the run had written into its command, by the names that its record has for them. */
  readonly secrets?: Readonly<Record<string, string | undefined>> | undefined;
  /** Installs the newest versions of unpinned packages instead of the recorded ones. */
  readonly rebuild?: boolean | undefined;
}

/** `text` is a run's name or id, or a result folder. Throws `NOT_FOUND`, `PATH_INVALID` or `ENV_MISSING`. */
export async function prepareRepeat(
  search: SourceSearch,
  text: string,
  options: RepeatOptions,
): Promise<Repeat> {
  if (options.files !== undefined && !existsSync(options.files))
    throw new DekuperError("PATH_INVALID", `There is no folder ${options.files}.`, {
      details: { path: options.files },
      hint: "Name a copy of the project that has the run's large files.",
    });
  const { sources, folder } = await findSources(search, text);
  const seatOf = ({ run }: RepeatSource): number => run.task.replica?.seat ?? 0;
  // The replicas of a role have the same task, and those that ran know its packages.
  const ordered = sources.toSorted((one, other) => seatOf(one) - seatOf(other));
  const roles = new Map(
    [...Map.groupBy(ordered, ({ run }) => run.task.replica?.role)].map(([role, replicas]) => [
      role,
      (replicas.find(({ run }) => run.packages) ?? replicas[0]) as RepeatSource,
    ]),
  );
  const [{ record, run }] = ordered as [RepeatSource];
  const missing = run.task.replica?.roles.find((role) => !roles.has(role));
  if (missing !== undefined)
    throw new DekuperError("USAGE", `${escapeControls(run.name)} is one replica of a task with roles.`, {
      hint: `Repeat the whole task, ${run.task.replica?.group}, or the folder that has the results of all its roles.`,
    });
  const path = record?.origin.file ?? (await foreignTaskPath(search.state, ordered));
  const staging = await mkdtemp(join(tmpdir(), "dekuper-repeat-"));
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => rm(staging, { recursive: true, force: true }));
  const files = new Map<string | undefined, TaskFile>();
  const restorations = new Map<string | undefined, Restoration>();
  for (const [role, source] of roles) {
    const image = imageChoiceOf(source.run, search.account.access().market.network);
    files.set(role, { ...fileOf(source, path, options), ...image.fields });
    const restored = await restore(search, source, join(staging, `${restorations.size}`), options);
    restorations.set(role, { ...restored, warnings: [...restored.warnings, ...image.warnings] });
  }
  const base = (run.task.replica?.group ?? run.task.file.name).replace(new RegExp(`${NAME_SUFFIX}$`), "");
  const name = base.slice(0, MAX_NAME_LENGTH - NAME_SUFFIX.length) + NAME_SUFFIX;
  const kept = cleanup.move();
  return {
    path,
    file: {
      ...(files.get(undefined) ?? fileWithRoles(roles, files, groupBudgetOf(ordered))),
      name,
      restorations,
    },
    typed: record ? grantsOf(record.task?.written?.typed ?? {}, [...files.values()]) : {},
    derivedFrom: record?.id,
    original: run,
    source: folder ?? run.task.replica?.group ?? shortIdOf(run as Pick<RunOverview, "id">),
    [Symbol.asyncDispose]: () => kept.disposeAsync(),
  };
}

/** The user's own run has had these secrets and these runs' files before. */
function grantsOf({ generated, inputs = [] }: TypedAccess, files: readonly TaskFile[]): TypedAccess {
  const addresses = files.flatMap((file) => file.inputs ?? []).map(({ from }) => from);
  return {
    generated,
    inputs: [...inputs, ...addresses.filter((from) => from.startsWith("run://"))],
    variables: files.flatMap(({ env }) => (env as string[]).filter((item) => !item.includes("="))),
    after: files[0]?.after,
  };
}

async function restore(
  { account, signal }: SourceSearch,
  { run, archive, record }: RepeatSource,
  staging: string,
  options: RepeatOptions,
): Promise<Restoration> {
  if (archive === undefined && run.uploads !== undefined)
    throw notRepeatableError(run, "the archive of its files is gone");
  const { inputs, warnings } = archive
    ? await restoreFiles({
        ...{
          run,
          staging,
          signal,
          key: account.access().key,
          folder: options.files && resolve(options.files),
        },
        archive: await openArchive(archive),
        own: record && { gitRoot: record.task?.written?.gitRoot },
      })
    : { inputs: { files: [], tokens: [] }, warnings: [] };
  return {
    inputs,
    layout: run.task.layout,
    pins: options.rebuild ? [] : pinsOf(run.packages ?? []),
    imageCuda: run.task.imageCuda,
    downloads: run.downloads,
    origin: {
      privateVariables: run.task.privateVariables,
      git: warnings.length === 0 ? run.git : undefined,
      commits: run.downloads?.flatMap(({ from, to }) => (to === undefined ? from : [])),
    },
    warnings: [...warnings, ...limitsOf(run, options)],
  };
}

/** The empty `.git` makes the folder a project's root, even if the state folder lies in a repository. */
async function foreignTaskPath(state: string, sources: readonly RepeatSource[]): Promise<string> {
  // An approval must not carry over to another folder that claims the same id.
  const identity = JSON.stringify(sources.map(({ run, archive }) => [run, archive && resolve(archive)]));
  const name = `${sources[0]?.run.task.file.name}-${hash("sha256", identity).slice(0, 16)}`;
  await mkdir(join(state, "repeats", name, ".git"), { recursive: true, mode: 0o700 });
  return join(await realpath(join(state, "repeats", name)), "task.yaml");
}

function fileOf({ run, record }: RepeatSource, path: string, { secrets = {} }: RepeatOptions): TaskFile {
  const { tool, file: recorded } = run.task;
  const { envFile, allow = [], output, notify: _, inputs = [], ...rest } = recorded;
  const env = Array.isArray(rest.env) ? rest.env : [];
  const hasSecrets = env.some((item) => !item.includes("="));
  const envFiles = [envFile ?? []].flat().filter((name) => existsSync(resolve(dirname(path), name)));
  const file = withSecretValues(run, secrets, {
    ...rest,
    env,
    inputs: inputs.filter(({ from }) => /^(hf|s3|run|https?):\/\//.test(from)),
    ...(output && { output: { maxSize: output.maxSize, exclude: output.exclude } }),
    ...(record && hasSecrets && envFiles.length > 0 && { envFile: envFiles }),
    // The values are those that the pod got, whatever they look like.
    allow: [...allow.filter((kind) => kind !== NOT_RESTORED), "env-not-expanded"],
  } as TaskFile);
  const commandText = [file.command ?? []].flat().join(" ");
  return tool === undefined ? file : { ...file, translated: { tool, commandText, notes: [] } };
}

function withSecretValues(
  run: Provenance,
  values: NonNullable<RepeatOptions["secrets"]>,
  file: TaskFile,
): TaskFile {
  return mapTexts(file, (text) =>
    text.replace(SECRET_PLACEHOLDER, (_, name: string) => {
      const value = Object.hasOwn(values, name) ? values[name] : undefined;
      if (value !== undefined) return value;
      throw new DekuperError(
        "ENV_MISSING",
        `${escapeControls(run.name)} had a secret written into its task, which its record lacks.`,
        {
          details: { field: `env.${name}` },
          hint: `Give it with --env ${name}=VALUE, or export it and add --env ${name}.`,
        },
      );
    }),
  );
}

/** A market's own image has another digest after an upgrade, and only a registry still has the earlier one. */
function imageChoiceOf(
  { task: { file }, image, imageDigest }: RepeatSource["run"],
  network: Network,
): { readonly fields: Pick<TaskFile, "image">; readonly warnings: TaskWarning[] } {
  const [name, recorded] = [imageNameOf(file), `${image}@${imageDigest}`];
  const known = Object.hasOwn(network.images, name) ? network.images[name] : undefined;
  if (imageDigest === undefined || known?.endsWith(`@${imageDigest}`)) return { fields: {}, warnings: [] };
  const isGone =
    network.light !== undefined || isLabImage(recorded) || parseImage(recorded).host === "localhost";
  if (known === undefined || !isGone) return { fields: { image: recorded }, warnings: [] };
  return {
    fields: {},
    warnings: [notRestored(`The market has another image ${name} than the one that the run had.`)],
  };
}

/** Says what no record can restore. A `project-note` does not stop the launch. */
function limitsOf(run: RepeatSource["run"], { rebuild }: RepeatOptions): TaskWarning[] {
  const { task, packages, resumes, machine } = run;
  const { setup, volumes = {}, after } = task.file;
  const addedBy = (manager: string): string[] =>
    (packages ?? []).flatMap((one) => (one.isAdded && one.manager === manager ? one.name : []));
  const gaps = [
    resumes &&
      "The run resumed from the saved work of another, and the repeat would start from the beginning.",
    ...Object.keys(volumes).map((name) => `The volume ${name} would be as it is today.`),
    after &&
      !after.startsWith("0x") &&
      `The repeat would start with the files of today's ${escapeControls(after)}.`,
    !rebuild &&
      setup &&
      !packages &&
      "The run has reported no versions of its packages, so the repeat would install the newest.",
    ...(rebuild ? [] : unpinnedClonesOf(packages ?? [], `${run.setup}\n${run.command}`)).map(
      (name) => `The run has reported no commit of ${name}, so the repeat would install today's.`,
    ),
    ...["conda", "apt"].map((manager) => {
      const { length } = addedBy(manager);
      return (
        !rebuild &&
        length > 0 &&
        `${manager} would install today's versions of its packages. The run had ${length}.`
      );
    }),
  ];
  const { gpu } = machineFactsOf(run);
  const notes = [
    machine.resources.gpus > 0 &&
      `The run had ${gpu}. Another model or driver may round differently, and --gpu chooses one.`,
    task.layout?.sharedLinks.length && "The lab's shared folders are as they are today.",
  ];
  return [
    ...gaps.flatMap((message) => (message ? notRestored(message) : [])),
    ...notes.flatMap((message) => (message ? { kind: "project-note", message } : [])),
  ];
}

/** The records of release 0.7.0 have only each replica's share. */
function groupBudgetOf(replicas: readonly RepeatSource[]): TaskFile["budget"] {
  const shares = replicas.flatMap(({ record }) => (record && chosenBudgetOf(record)) ?? []);
  const total = shares.reduce((sum, share) => sum + share, 0n);
  return (
    replicas[0]?.run.task.replica?.budget ??
    (shares.length === replicas.length ? formatUnits(total, TOKEN_DECIMALS) : undefined)
  );
}

/** Each role gets all of its fields, and as many replicas as it had seats. */
function fileWithRoles(
  roles: ReadonlyMap<string | undefined, RepeatSource>,
  files: ReadonlyMap<string | undefined, TaskFile>,
  budget: TaskFile["budget"],
): TaskFile {
  const entries = [...files].map(([role, { name, budget: _, providers, translated, ...fields }]) => [
    role,
    { ...fields, replicas: roles.get(role)?.run.task.replica?.replicas },
  ]);
  const [{ name, resources, translated }] = [...files.values()] as [TaskFile];
  return {
    name,
    resources: { duration: resources.duration },
    roles: Object.fromEntries(entries),
    ...(budget !== undefined && { budget }),
    ...(translated && { translated }),
  };
}
