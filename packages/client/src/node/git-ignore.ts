/** Keeps a result out of `git status`, with a .gitignore in its own folder. */
import { mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import {
  CHECKPOINT_PREFIX,
  METADATA_FOLDER,
  PRIVATE_PREFIX,
  RECEIPT_PATH,
  RECORD_PREFIX,
} from "../data/sink.ts";
import { findGitRoot } from "./inputs/git-settings.ts";

export const GIT_IGNORE = ".gitignore";

/** What release 0.3.0 wrote. */
const RELEASED_RULES = `# The result of a run of Dekuper. To commit it, delete this file.
/${GIT_IGNORE}
/${METADATA_FOLDER}/
/output/
/log
/logs/
/earlier-*/
`;
/** What releases up to 0.6.0 wrote. */
const LATER_RULES = `${RELEASED_RULES}/snapshot/\n/${PRIVATE_PREFIX}\n/${RECEIPT_PATH}\n`;
/** What release 0.7.0 wrote. */
const RULES_WITH_RECORD = `${LATER_RULES}/${RECORD_PREFIX}\n`;
const EARLIER_RULES: readonly string[] = [RELEASED_RULES, LATER_RULES, RULES_WITH_RECORD];
/** The rules match only a result's own files, so git still shows anything that the user adds to the folder. */
const RULES = `${RULES_WITH_RECORD}/${CHECKPOINT_PREFIX}\n`;

/** Writes a .gitignore into a result folder, unless the folder is outside a repository or already has one. */
export async function hideFromGit(folder: string, rules = RULES): Promise<void> {
  if ((await findGitRoot(folder)) === undefined) return;
  await writeFile(join(folder, GIT_IGNORE), rules, { flag: "wx" }).catch(() => undefined);
}

/** Keeps a folder of fetched files out of git and, like a result folder, out of the project's uploads. A missing one stays missing. */
export async function keepOutOfProject(folder: string): Promise<void> {
  await mkdir(join(folder, METADATA_FOLDER)).catch(() => undefined);
  await hideFromGit(folder, "# Files of a run of Dekuper. To commit them, delete this file.\n*\n");
}

/** Replaces the rules of an earlier release, under which git would offer `private/`, `record/` or `checkpoint/` for a commit. */
export async function updateGitIgnore(folder: string): Promise<void> {
  const file = join(folder, GIT_IGNORE);
  if (EARLIER_RULES.includes(await readFile(file, "utf8").catch(() => ""))) await writeFile(file, RULES);
}

export const isHiddenFromGit = async (folder: string): Promise<boolean> =>
  [RULES, ...EARLIER_RULES].includes(await readFile(join(folder, GIT_IGNORE), "utf8").catch(() => ""));

export async function unhideFromGit(folder: string): Promise<void> {
  if (await isHiddenFromGit(folder)) await rm(join(folder, GIT_IGNORE), { force: true });
}
