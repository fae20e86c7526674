/** Names what a task does not get from the runs that it follows, and what their copy replaces. */

import type { TaskSpec, TaskWarning, TreeIndex } from "@dekuper/protocol";
import { hasPrivateWork } from "@dekuper/protocol";
import { formatPathList } from "../../lease/resume/resume-task.ts";
import { describeSkippedFile } from "../../model/skipped-files.ts";
import type { Ancestor } from "./predecessor.ts";

/** Returns a warning about these paths, unless there are none. */
export const warningAbout = (
  kind: string,
  paths: readonly string[],
  word: (list: string) => string,
): TaskWarning[] =>
  paths.length === 0 ? [] : [{ kind, message: word(formatPathList([...new Set(paths)])) }];

/** A recipe takes only the model from an earlier one. */
const areRecipes = (earlier: TaskSpec | undefined, own: TaskSpec): boolean =>
  own.env.RECIPE !== undefined && earlier?.env.RECIPE !== undefined;

/** Tells whether an earlier run has a checkpoint that the task might miss. */
export const leavesCheckpoint = ({ run, spec }: Ancestor, own: TaskSpec): boolean =>
  run.record?.saved?.hasCheckpoint === true && !areRecipes(spec, own);

/** Lists what a run has written outside its result. `indexes` is empty while it is still going. */
export function omissionsOf(
  { run, spec }: Ancestor,
  indexes: readonly (TreeIndex | undefined)[],
  own: TaskSpec,
): TaskWarning[] {
  const present = indexes.filter((index) => index !== undefined);
  const skipped = present.flatMap(({ skipped, podOnly, shadowed }) => {
    const restored = [podOnly?.links, podOnly?.aliases, shadowed?.links, shadowed?.files];
    const paths = new Set(restored.flatMap((entries = []) => entries.map(({ path }) => path)));
    return skipped.filter(({ path }) => !paths.has(path));
  });
  const volumes = spec?.volumes?.filter((name) => !own.volumes?.includes(name)) ?? [];
  const omitted = [
    leavesCheckpoint({ run, spec }, own) && "its CHECKPOINT_DIR",
    !areRecipes(spec, own) && present.some(hasPrivateWork) && "its files in ~ and /tmp",
    spec?.output.exclude && `${formatPathList(spec.output.exclude)} (excluded from its output)`,
    ...[...Map.groupBy(skipped, describeSkippedFile)].map(
      ([reason, entries]) => `${formatPathList(entries.map(({ path }) => path))} (${reason})`,
    ),
    ...volumes.map((name) => `its volume ${name}`),
    run.record?.reuses && !spec?.inherits && "possibly what earlier runs left on its kept machine",
    spec === undefined && "anything that it inherited, because its task is unknown here",
  ].filter(Boolean);
  if (omitted.length === 0) return [];
  return [{ kind: "not-inherited", message: `Not inherited from ${run.name}: ${omitted.join("; ")}.` }];
}
