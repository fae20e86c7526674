/** Finds the ignore rules for an input on the local disk. */

import { existsSync } from "node:fs";
import { join, parse } from "node:path";
import type { TaskWarning } from "../../model/task-problems.ts";
import {
  combineRules,
  dekuperRules,
  dstackRules,
  type FolderRules,
  skyPilotRules,
  type UploadRules,
} from "../../task/inputs/ignore-rules.ts";
import type { InputRoot } from "../../task/inputs/walk.ts";
import { foldersAbove, localFileSystem } from "./disk.ts";
import { type GitContext, gitRulesOf, gitRulesOfDataFolder } from "./git-rules.ts";

const TOOL_IGNORE_FILES = { SkyPilot: ".skyignore", dstack: ".dstackignore" };

export interface RulesContext extends GitContext {
  /** The real path of the task file's folder. */
  readonly project: string;
  /** The tool that the task file was written for, if that is not Dekuper. */
  readonly tool?: string | undefined;
}

/** Returns the rules at the top of an input, or of a folder that one of its symlinks leads to. */
export async function folderRulesOf(
  folder: string,
  kind: InputRoot["kind"],
  isLinked: boolean,
  context: RulesContext,
): Promise<FolderRules> {
  if (kind === "repository") return {};
  let own = dekuperRules(localFileSystem);
  for (const parent of isLinked ? [] : foldersAbove(folder, context.project)) own = await own.enter(parent);
  // A rule such as `data/*` must not empty a folder that the task file names.
  own = await own.without(join(folder, "any name"), false).enter(folder);
  if (context.tool !== undefined) return toolRulesOf(context.tool, folder, own, context);
  const warn: GitContext["warn"] = (warning) => {
    if (!isLinked || warning.kind !== "folder-ignored") context.warn(warning);
  };
  return { own, git: kind === "project" ? await gitRulesOf(folder, { ...context, warn }) : undefined };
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
    if (!existsSync(join(folder, TOOL_IGNORE_FILES.SkyPilot)))
      return { own: ours, git: await gitRulesOfDataFolder(folder, context) };
    return { own: combineRules(ours, await skyPilotRules(localFileSystem).enter(folder)) };
  }
  let theirs = dstackRules(localFileSystem);
  for (const holder of [...foldersAbove(folder, parse(folder).root), folder])
    theirs = await theirs.enter(holder);
  const warn: GitContext["warn"] = (warning) => {
    if (warning.kind !== "folder-ignored") context.warn(warning);
  };
  return { own: combineRules(ours, theirs), git: await gitRulesOf(folder, { ...context, warn }) };
}

/** Returns a warning for each ignore file of another tool that is at the top of a folder but is not applied. */
export function unusedIgnoreFileWarnings(folder: string, tool: string | undefined): TaskWarning[] {
  if (existsSync(join(folder, ".dekuperignore"))) return [];
  return Object.entries(TOOL_IGNORE_FILES)
    .filter(([owner, name]) => owner !== tool && existsSync(join(folder, name)))
    .map(([owner, name]) => ({
      kind: "rules-not-read",
      message: `${name} is not read, because the task is no file of ${owner}. Copy it to .dekuperignore.`,
    }));
}
