/** The filters of `dekuper list`. */

import { existsSync } from "node:fs";
import { basename, join, posix } from "node:path";
import type { RunOverview } from "@dekuper/client";
import { otherProjectOf } from "@dekuper/client/internal/runs";
import { originOf } from "@dekuper/client/node/internal/storage";

export interface ListFilter {
  /** A folder in the project, or the name of the project's folder. */
  readonly project?: string | undefined;
  /** The name of a run or of its group. It may have wildcards. */
  readonly name?: string | undefined;
}

/** Returns undefined if nothing is filtered. A run of another machine has no known project. */
export function runFilterOf({ project, name }: ListFilter): ((run: RunOverview) => boolean) | undefined {
  if ((project ?? name) === undefined) return undefined;
  const origin =
    project !== undefined && existsSync(project) ? originOf(join(project, "task.yaml")) : undefined;
  const isInProject = ({ local }: RunOverview): boolean => {
    const { root, project: folder } = local?.origin ?? {};
    if (folder === undefined) return false;
    const isNamed = [root, folder].some((path) => path !== undefined && basename(path) === project);
    // A plain name means a project of that name, even if a subfolder here has it too.
    return (
      isNamed ||
      (origin !== undefined && /^\.|[/\\]/.test(project ?? "") && otherProjectOf(local, origin) === undefined)
    );
  };
  const matches = new Map<string, boolean>();
  const isCalled = (text: string | undefined): boolean =>
    text !== undefined &&
    matches.getOrInsertComputed(text, () => posix.matchesGlob(text, name?.toLowerCase() ?? ""));
  return (run) =>
    (project === undefined || isInProject(run)) &&
    (name === undefined || isCalled(run.sweep) || isCalled(run.name));
}
