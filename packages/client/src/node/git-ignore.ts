/** Keeps a result out of `git status`, with a .gitignore in its own folder. */
import { readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { OWN_FOLDER } from "../data/sink.ts";
import { topOf } from "./inputs/git-settings.ts";

export const GIT_IGNORE = ".gitignore";

/** It names only what a result has, so git still shows what the user puts beside that. */
const RULES = `# The result of a run of Dekuper. To commit it, delete this file.
/${GIT_IGNORE}
/${OWN_FOLDER}/
/output/
/log
/logs/
/earlier-*/
`;

/** Does nothing outside a repository, or if the folder has rules already. */
export async function hideFromGit(folder: string): Promise<void> {
  if ((await topOf(folder)) === undefined) return;
  await writeFile(join(folder, GIT_IGNORE), RULES, { flag: "wx" }).catch(() => undefined);
}

export const isHiddenFromGit = async (folder: string): Promise<boolean> =>
  (await readFile(join(folder, GIT_IGNORE), "utf8").catch(() => "")) === RULES;

export async function showToGit(folder: string): Promise<void> {
  if (await isHiddenFromGit(folder)) await rm(join(folder, GIT_IGNORE), { force: true });
}
