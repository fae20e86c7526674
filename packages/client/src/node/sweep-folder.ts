import { readdir } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { isDekuperError } from "@dekuper/protocol";

/**
 * Submits a sweep into the newest of `NAME-sweep`, `NAME-sweep-2` and so on, where an unchanged sweep continues. If other
 * trials have their results there, it takes the next folder. Admission finds that out before it stops or orders anything.
 */
export async function inSweepFolder<Result>(
  name: string,
  submit: (folder: string) => Promise<Result>,
  tell: (message: string) => unknown,
): Promise<Result> {
  const folderAt = (number: number): string => (number === 1 ? `${name}-sweep` : `${name}-sweep-${number}`);
  const numbers = (await readdir(".")).flatMap((entry) => {
    const number = Number(/-(\d{1,6})$/.exec(entry)?.[1] ?? 1);
    return entry === folderAt(number) ? number : [];
  });
  const newest = Math.max(1, ...numbers);
  const [folder, next] = [folderAt(newest), folderAt(newest + 1)];
  try {
    return await submit(folder);
  } catch (error) {
    if (!isDekuperError(error, "PATH_INVALID") || dirname(String(error.details.path)) !== resolve(folder))
      throw error;
    await tell(`${folder} has the results of other trials, so this sweep starts over in ${next}.`);
    return submit(next);
  }
}
