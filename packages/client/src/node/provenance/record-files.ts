/** Writes `record/` into a result folder, and reads that of a colleague, which is as untrusted as a cloned task file. */

import { existsSync } from "node:fs";
import { link, mkdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { DekuperError, tryParseJson } from "@dekuper/protocol";
import { RUN_FILE_VERSION, runFileSchema } from "@dekuper/protocol/node";
import { RECORD_PREFIX } from "../../data/sink.ts";
import type { RepeatableRun } from "../../model/provenance.ts";
import { archivePath, DIFF_PATH, shareableArchiveOf } from "./archive.ts";

const MAX_RECORD_BYTES = 8 * 2 ** 20;

export const recordPathIn = (folder: string): string => join(folder, RECORD_PREFIX, "run.json");
export const archivePathIn = (folder: string): string => join(folder, RECORD_PREFIX, "files.zip");

interface Copy {
  readonly path: string;
  readonly writtenAt: bigint;
  readonly diff: Uint8Array | undefined;
}

/** This process's latest copy of an archive. The trials of a sweep link to it, and so take no more room than one. */
let latest: { readonly source: string; readonly copy: Promise<Copy> } | undefined;

const writtenAtOf = async (path: string): Promise<bigint> => (await stat(path, { bigint: true })).mtimeNs;

async function copyArchive(source: string, path: string): Promise<Copy> {
  const earlier = latest?.source === source ? await latest.copy.catch(() => undefined) : undefined;
  // That copy may be gone or on another disk, or a resumed run may have replaced it.
  const linkedAt =
    earlier &&
    (await link(earlier.path, path).then(
      () => writtenAtOf(path),
      () => undefined,
    ));
  if (earlier && linkedAt === earlier.writtenAt) return { ...earlier, path };
  await rm(path, { force: true });
  const { bytes, diff } = await shareableArchiveOf(source);
  await writeFile(path, bytes, { mode: 0o600 });
  return { path, writtenAt: await writtenAtOf(path), diff };
}

/** Makes the variables from ignored env files look like secrets, which whoever repeats the run must supply. */
function withoutPrivateValues(run: RepeatableRun): RepeatableRun {
  const { task, env } = run;
  const names = task?.privateVariables?.filter((name) => env[name]) ?? [];
  if (task === undefined || names.length === 0) return run;
  const items = (task.file.env as string[]).map(
    (item) => names.find((name) => item.startsWith(`${name}=`)) ?? item,
  );
  return {
    ...run,
    env: { ...env, ...Object.fromEntries(names.map((name) => [name, null])) },
    task: { ...task, file: { ...task.file, env: items } },
  };
}

/** `state` is the market's state folder. */
export async function writeRecordFiles(state: string, folder: string, run: RepeatableRun): Promise<void> {
  const [copy, diffPath] = [archivePathIn(folder), join(folder, RECORD_PREFIX, DIFF_PATH)];
  await mkdir(join(folder, RECORD_PREFIX), { recursive: true });
  // A resumed run takes over the folder, with other code.
  await Promise.all([copy, diffPath].map((path) => rm(path, { force: true })));
  const source = run.task?.archive && archivePath(state, run.task.archive);
  if (source && existsSync(source)) {
    latest = { source, copy: copyArchive(source, copy) };
    const { diff } = await latest.copy;
    if (diff !== undefined) await writeFile(diffPath, diff, { mode: 0o600 });
  }
  await writeFile(
    recordPathIn(folder),
    `${JSON.stringify({ version: RUN_FILE_VERSION, ...withoutPrivateValues(run) }, undefined, 2)}\n`,
    {
      mode: 0o600,
    },
  );
}

/** Throws `PATH_INVALID` if the file is no record of this release or an earlier one. */
export async function readRecordFile(folder: string): Promise<RepeatableRun> {
  const path = recordPathIn(folder);
  const facts = await stat(path);
  const isUsable = facts.isFile() && facts.size <= MAX_RECORD_BYTES;
  const written = isUsable ? tryParseJson<{ version?: unknown }>(await readFile(path, "utf8")) : undefined;
  const { data, error } = runFileSchema.safeParse(written);
  if (data !== undefined) return data as RepeatableRun;
  const field = error.issues[0]?.path.join(".");
  const why =
    Number(written?.version) > RUN_FILE_VERSION
      ? "a newer release has written it"
      : field
        ? `its ${JSON.stringify(field)} is invalid`
        : "it is damaged";
  throw new DekuperError("PATH_INVALID", `${path} cannot be read: ${why}.`, { details: { path } });
}
