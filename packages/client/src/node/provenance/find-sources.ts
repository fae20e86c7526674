/** Finds what a repeat's argument means: one of the account's runs, or a result folder. */

import { existsSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { DekuperError, isDekuperError, msg, onCommandLine } from "@dekuper/protocol";
import { escapeControls } from "../../model/access.ts";
import type { Provenance, RepeatableRun, RepeatableTask } from "../../model/provenance.ts";
import type { Account } from "../../run/account.ts";
import { isGroup, type RunGroup } from "../../run/groups/group.ts";
import type { InternalOverview, RunOverview } from "../../run/overview.ts";
import { readProvenance } from "../../run/provenance/read.ts";
import type { RunRecord } from "../../run/record.ts";
import { archivePath } from "./archive.ts";
import { archivePathIn, readRecordFile, recordPathIn } from "./record-files.ts";

/** A run to repeat, or one replica of it. */
export interface RepeatSource {
  readonly run: RepeatableRun & { readonly task: RepeatableTask };
  readonly archive: string | undefined;
  /** Set if this machine has launched it. */
  readonly record?: RunRecord | undefined;
}

export interface SourceSearch {
  readonly account: Account;
  /** The market's state folder. */
  readonly state: string;
  find(text: string): Promise<RunOverview | RunGroup>;
  readonly signal?: AbortSignal | undefined;
}

export function notRepeatableError({ name }: Pick<Provenance, "name">, why: string): DekuperError {
  return new DekuperError("NOT_FOUND", `${escapeControls(name)} cannot be repeated: ${why}.`, {
    hint: "A repeat needs the machine that launched the run, or the whole result folder from there.",
  });
}

const sweepError = (trial: string): DekuperError =>
  new DekuperError("USAGE", "A repeat takes one trial of a sweep, and not the whole sweep.", {
    hint: msg`Name one, such as ${escapeControls(trial)}.${onCommandLine(" --sweep can then vary its values again.")}`,
  });

const unlessNotFound = (error: unknown): undefined => {
  if (!isDekuperError(error, "NOT_FOUND")) throw error;
};

/**
 * Returns one run, or the replicas of a task with roles. `folder` is set if the text means one. A plain name means a run first,
 * so that no folder of a cloned project can take its place.
 */
export async function findSources(
  search: SourceSearch,
  text: string,
): Promise<{ readonly sources: readonly RepeatSource[]; readonly folder?: string }> {
  const folders = text === "" ? [] : await recordedFoldersAt(text);
  const mayBeRun = folders.length === 0 || !/^\.|[/\\]/.test(text);
  const isFolder = existsSync(join(text, ".dekuper"));
  const found = mayBeRun
    ? await search.find(text).catch(folders.length > 0 || isFolder ? unlessNotFound : undefined)
    : undefined;
  if (found !== undefined) return { sources: await sourcesOfRuns(search, found) };
  if (folders.length === 0) throw notRepeatableError({ name: text }, "it has no record/run.json");
  const first = await readRecordFile(folders[0] as string);
  if (folders[0] !== text && first.task?.replica === undefined)
    throw new DekuperError("USAGE", `${text} is not the result of a single run.`, {
      hint: `Name one of those in it, such as ${escapeControls(folders[0] as string)}.`,
    });
  const sources: RepeatSource[] = [];
  for (const folder of folders) sources.push(await sourceOfFolder(search, folder));
  // A folder can claim any id, so this machine's own record counts only for all of its members or for none.
  const isOwn = sources.every(({ record }) => record !== undefined);
  return { sources: isOwn ? sources : await Promise.all(folders.map(foreignSourceOf)), folder: text };
}

async function sourcesOfRuns(search: SourceSearch, found: RunOverview | RunGroup): Promise<RepeatSource[]> {
  const runs = isGroup(found) ? found.members.map(({ run }) => run) : [found];
  if (isGroup(found) && !found.lead) throw sweepError(runs[0]?.name ?? "");
  return Promise.all(runs.map((run) => sourceOfRun(search, run)));
}

async function sourceOfRun(
  { account, state, signal }: SourceSearch,
  overview: InternalOverview,
): Promise<RepeatSource> {
  const { record } = overview;
  const run = record?.task?.written && (await readProvenance(account, overview, { signal, withTask: true }));
  if (run?.task === undefined)
    throw notRepeatableError(
      overview,
      record?.task ? "it was launched without a record of its code" : "it was launched elsewhere",
    );
  const { archive } = run.task;
  return {
    run: { ...run, task: run.task },
    record,
    archive: archive && [archivePath(state, archive)].find(existsSync),
  };
}

async function sourceOfFolder(search: SourceSearch, folder: string): Promise<RepeatSource> {
  const foreign = await foreignSourceOf(folder);
  const found = await search.find(foreign.run.id).catch(unlessNotFound);
  const isOwn = found !== undefined && !isGroup(found) && (found as InternalOverview).record?.task?.written;
  const own = isOwn ? await sourceOfRun(search, found) : undefined;
  return own && (own.archive ?? !own.run.uploads) ? own : foreign;
}

async function foreignSourceOf(folder: string): Promise<RepeatSource> {
  const run = await readRecordFile(folder);
  if (run.task === undefined)
    throw notRepeatableError(run, "this result was not fetched where it was launched");
  return { run: { ...run, task: run.task }, archive: [archivePathIn(folder)].find(existsSync) };
}

/** Returns the folder itself if it has a record, or else those in it that have one, as the members of a group do. */
async function recordedFoldersAt(folder: string): Promise<string[]> {
  if (existsSync(recordPathIn(folder))) return [folder];
  const names = await readdir(folder).catch(() => []);
  return names.map((name) => join(folder, name)).filter((member) => existsSync(recordPathIn(member)));
}
