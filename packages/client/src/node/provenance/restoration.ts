/** What the loader takes from a run's record instead of from the project, when it loads a repeat of that run. */

import type { LocalLayout } from "@dekuper/project/paths";
import type { SourceFolder, TaskFile, TaskSpec, TaskWarning } from "@dekuper/protocol";
import type { Provenance, RecordedLayout, WrittenTask } from "../../model/provenance.ts";
import { NOT_RESTORED } from "../../run/provenance/written-task.ts";
import type { EnvFiles } from "../../task/env/task-variables.ts";
import { roleOf } from "../../task/roles.ts";

export interface Restoration {
  readonly inputs: SourceFolder & { readonly tokens: readonly string[] };
  readonly layout: RecordedLayout | undefined;
  readonly pins: readonly string[];
  readonly imageCuda: string | undefined;
  readonly downloads: Provenance["downloads"];
  /** Where the files came from, for the repeat's own record. */
  readonly origin: Pick<WrittenTask, "git" | "commits" | "privateVariables">;
  /** What cannot be restored. */
  readonly warnings: readonly TaskWarning[];
}

/** A task that repeats a run. Its restorations are keyed by role, and no file can have them. */
export type RepeatingFile = TaskFile & {
  readonly restorations: ReadonlyMap<string | undefined, Restoration>;
};

export const restorationOf = (file: TaskFile): Restoration | undefined =>
  (file as Partial<RepeatingFile>).restorations?.get(roleOf(file));

export const notRestored = (message: string): TaskWarning => ({ kind: NOT_RESTORED, message });

export function restoredLayoutOf({
  layout,
}: Restoration): (LocalLayout & { readonly warnings: [] }) | undefined {
  return layout && { ...layout, isEnvironment: (path) => layout.environments.includes(path), warnings: [] };
}

/** Today's env files only supply the secrets that the run had. */
export function withRecordedVariables<Files extends EnvFiles>(files: Files, { env = {} }: TaskFile): Files {
  const values = Object.entries(files.values).filter(([name]) => Array.isArray(env) && env.includes(name));
  return { ...files, values: Object.fromEntries(values), warnings: [] };
}

/** Only a bucket's files cannot be asked for by their version. */
export function changedDownloadWarnings(
  { downloads = [] }: Restoration,
  { remoteInputs = [] }: TaskSpec,
): TaskWarning[] {
  const versionOf = (from: string): string | undefined => /#listing=(.*)/.exec(from)?.[1];
  return remoteInputs.flatMap(({ from, to }) =>
    downloads.some((one) => one.to === to && versionOf(one.from) !== versionOf(from))
      ? notRestored(`The bucket's files for ${to} have changed, and the repeat would get today's.`)
      : [],
  );
}
