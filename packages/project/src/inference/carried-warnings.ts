import type { TaskFile, TaskSpec, TaskWarning } from "@dekuper/protocol";
import { msg, onCommandLine, sharedFolderOf, taskWarning } from "@dekuper/protocol";
import { resolveInPod } from "./named-paths.ts";

/** Matches a line of `--setup` that installs Python packages after the project's. */
const INSTALLS_PACKAGES = /^[^#\n]*\b(pip3?|uv|conda|mamba) (install|add|sync)\b/m;

/**
 * Returns what was found while a task was inferred or translated. The flags and a lab's shared folders became known only
 * afterwards, so this drops the findings that they may have settled.
 */
export function carriedWarningsOf(
  { inferred, translated, flagWarnings = [], image, setup = [] }: TaskFile,
  { sharedFolders = [], mounts = [] }: Pick<TaskSpec, "sharedFolders" | "mounts">,
): TaskWarning[] {
  const hasOtherPackages = image !== undefined || INSTALLS_PACKAGES.test([setup].flat().join("\n"));
  const isSettled = ({ kind, path = "" }: TaskWarning): boolean =>
    (kind === "cpu-only-packages" && hasOtherPackages) ||
    (kind === "path-outside" &&
      sharedFolderOf(resolveInPod(path), [...sharedFolders, ...mounts]) !== undefined);
  return [
    ...[...(inferred?.warnings ?? []), ...flagWarnings].filter((warning) => !isSettled(warning)),
    ...(translated?.deviations ?? []).map((message) => ({ kind: "setting-ignored", message })),
    ...regionFindingsOf(translated?.regions),
    ...(translated?.notes ?? []).map((message) => ({ kind: "translated", message })),
  ];
}

/** The plan drops this finding if the launch chooses its own regions or nodes. */
function regionFindingsOf(regions: readonly string[] | undefined): TaskWarning[] {
  if (regions === undefined) return [];
  const remedy = onCommandLine("--region or --only", "`region` or `only` in the file");
  const message = msg`The file confines the task to ${regions.join(", ")}, but its data would go to a provider in any region. Choose providers with ${remedy}.`;
  return [taskWarning("region-ignored", message)];
}
