import { existsSync } from "node:fs";
import { join, parse } from "node:path";
import type { TaskWarning } from "../../model/task-problems.ts";
import { skyRulesOf } from "../../task/inputs/skyignore.ts";
import { type GitContext, type GitRules, gitRulesOf, gitRulesOfData } from "./git-rules.ts";
import { foldersAbove, RuleFiles } from "./rule-files.ts";

const FILES = { SkyPilot: ".skyignore", dstack: ".dstackignore" };

/** Rules that the user has written for the upload. They take precedence over git's. */
export interface OwnRules {
  readonly ignores: RuleFiles["ignores"];
  enter(folder: string): Promise<OwnRules>;
}

/**
 * Returns the rules by which SkyPilot or dstack uploads a folder. Both follow git in every folder, also in a named one. A
 * .skyignore at the folder's top takes git's place, and a .dstackignore may also lie above it. `ours` take precedence.
 */
export async function toolRulesOf(
  tool: string,
  folder: string,
  ours: OwnRules,
  context: GitContext,
): Promise<{ readonly own: OwnRules; readonly git?: GitRules }> {
  if (tool === "SkyPilot") {
    if (!existsSync(join(folder, FILES.SkyPilot)))
      return { own: ours, git: await gitRulesOfData(folder, context) };
    return { own: both(ours, await new RuleFiles(FILES.SkyPilot, false, [], skyRulesOf).enter(folder)) };
  }
  let theirs = new RuleFiles(FILES.dstack, false);
  for (const holder of [...foldersAbove(folder, parse(folder).root), folder])
    theirs = await theirs.enter(holder);
  const warn: GitContext["warn"] = (warning) => {
    if (warning.kind !== "folder-ignored") context.warn(warning);
  };
  return { own: both(ours, theirs), git: await gitRulesOf(folder, { ...context, warn }) };
}

const both = (first: OwnRules, second: OwnRules): OwnRules => ({
  ignores: (absolute, isFolder) => first.ignores(absolute, isFolder) ?? second.ignores(absolute, isFolder),
  enter: async (folder) => both(await first.enter(folder), await second.enter(folder)),
});

/** Warns of another tool's rules at the top of a folder that is sent without them. */
export function unreadRulesOf(folder: string, tool: string | undefined): TaskWarning[] {
  if (existsSync(join(folder, ".dekuperignore"))) return [];
  return Object.entries(FILES)
    .filter(([owner, name]) => owner !== tool && existsSync(join(folder, name)))
    .map(([owner, name]) => ({
      kind: "rules-not-read",
      message: `${name} is not read, because the task is no file of ${owner}. Copy it to .dekuperignore.`,
    }));
}
