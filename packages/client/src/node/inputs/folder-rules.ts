/** Finds the ignore rules for an input on the local disk. */

import { existsSync } from "node:fs";
import { join, parse } from "node:path";
import {
  combineRules,
  dekuperRules,
  dstackRules,
  type FolderRules,
  type IgnoreFileStack,
  onlyExcluding,
  skyPilotRules,
  type UploadRules,
} from "../../task/inputs/ignore-rules.ts";
import type { InputRoot } from "../../task/inputs/walk.ts";
import { foldersAbove, localFileSystem } from "./disk.ts";
import { type GitContext, gitRulesOf, gitRulesOfDataFolder, gitRulesOfNamedFolder } from "./git-rules.ts";

const RULES_OF_TOOLS = { SkyPilot: skyPilotRules, dstack: dstackRules };

export interface RulesContext extends GitContext {
  /** The real path of the task file's folder. */
  readonly project: string;
  /** The tool that the task file was written for, if that is not Dekuper. */
  readonly tool?: string | undefined;
  /** Tells whether a folder or a match is named although the project around it is uploaded, which asks for its ignored files. */
  isNamedAgain(path: string): boolean;
}

/** Returns the rules at the top of an input, or of a folder that one of its symlinks leads to. */
export async function folderRulesOf(
  folder: string,
  kind: InputRoot["kind"],
  isLinked: boolean,
  context: RulesContext,
): Promise<FolderRules> {
  if (kind === "repository") return {};
  const above = isLinked ? [] : foldersAbove(folder, context.project);
  const read = async (rules: IgnoreFileStack): Promise<IgnoreFileStack> => {
    for (const parent of above) rules = await rules.enter(parent);
    // A rule such as `data/*` must not empty a folder that the task file names.
    return rules.without(join(folder, "any name"), false).enter(folder);
  };
  let own: UploadRules = await read(dekuperRules(localFileSystem));
  for (const [tool, rulesOf] of Object.entries(RULES_OF_TOOLS)) {
    const rules = rulesOf(localFileSystem);
    if (tool !== context.tool && [...above, folder].some((one) => existsSync(join(one, rules.name))))
      own = combineRules(own, onlyExcluding(await read(rules)));
  }
  if (context.tool !== undefined) return toolRulesOf(context.tool, folder, own, context);
  if (kind === "project") return { own, git: await gitRulesOf(folder, context) };
  return {
    own,
    git: context.isNamedAgain(folder) ? undefined : await gitRulesOfNamedFolder(folder, context),
  };
}

/**
 * Returns the ignore rules that SkyPilot or dstack would apply to a folder. Both honour git's rules in every folder, even
 * one that is listed explicitly. A .skyignore at the top of the folder replaces git's rules, and a .dstackignore may also
 * be in a parent folder. Dekuper's rules (`ours`) take precedence.
 */
async function toolRulesOf(
  tool: string,
  folder: string,
  ours: UploadRules,
  context: GitContext,
): Promise<FolderRules> {
  if (tool === "SkyPilot") {
    if (!existsSync(join(folder, ".skyignore")))
      return { own: ours, git: await gitRulesOfDataFolder(folder, context) };
    return { own: combineRules(ours, await skyPilotRules(localFileSystem).enter(folder)) };
  }
  let theirs = dstackRules(localFileSystem);
  for (const holder of [...foldersAbove(folder, parse(folder).root), folder])
    theirs = await theirs.enter(holder);
  return { own: combineRules(ours, theirs), git: await gitRulesOf(folder, context) };
}
