import { constants, existsSync } from "node:fs";
import { cp, mkdir, readdir, rename } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { isDekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { RunHandle } from "../run/run-handle.ts";

/**
 * Submits a sweep into the newest of `NAME-sweep`, `NAME-sweep-2` and so on, where an unchanged sweep continues. If a
 * new trial's folder has the result of other work, it takes the next folder. Admission finds that out before it stops or orders anything.
 */
export async function inSweepFolder<Result>(
  name: string,
  submit: (folder: string) => Promise<Result>,
  tell: (message: string) => unknown,
): Promise<Result> {
  const [folder, next] = await sweepFoldersOf(name);
  try {
    return await submit(folder);
  } catch (error) {
    if (!isDekuperError(error, "PATH_INVALID") || dirname(String(error.details.path)) !== resolve(folder))
      throw error;
    await tell(`${folder} has the results of other code or data, so the new trials go into ${next}.`);
    return submit(next);
  }
}

/** Returns a sweep's newest default folder, and the one after it. */
export async function sweepFoldersOf(name: string): Promise<[string, string]> {
  const folderAt = (number: number): string => (number === 1 ? `${name}-sweep` : `${name}-sweep-${number}`);
  const numbers = (await readdir(".")).flatMap((entry) => {
    const number = Number(/-(\d{1,6})$/.exec(entry)?.[1] ?? 1);
    return entry === folderAt(number) ? number : [];
  });
  const newest = Math.max(1, ...numbers);
  return [folderAt(newest), folderAt(newest + 1)];
}

/** Moves a trial's result to `earlier/NAME-ID` beside its folder, and returns that path even if there was nothing to move. */
export async function setAside(folder: string, id: Hex): Promise<string> {
  const stem = join(dirname(folder), "earlier", `${basename(folder)}-${id.slice(2, 10)}`);
  if (!existsSync(folder)) return stem;
  let target = stem;
  for (let number = 2; existsSync(target); number++) target = `${stem}-${number}`;
  await mkdir(dirname(target), { recursive: true });
  await rename(folder, target);
  return target;
}

/** Copies the results of kept trials into the folder that the user has chosen, unless they are there already. */
export async function copyKeptResults(trials: RunHandle[]): Promise<RunHandle[]> {
  for (const trial of trials) {
    const { isDone, to } = trial.admission;
    const { folder } = await trial.local();
    if (!isDone || to === undefined || folder === undefined || folder === to) continue;
    await cp(folder, to, {
      recursive: true,
      force: false,
      preserveTimestamps: true,
      verbatimSymlinks: true,
      mode: constants.COPYFILE_FICLONE,
    });
  }
  return trials;
}
