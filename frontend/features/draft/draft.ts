/**
 * A draft is the state of the New run page: the text of a task file, plus the files and secrets that the CLI would take
 * from the disk and the shell. The form and the editor both change the same YAML, so they cannot disagree. Drafts are
 * immutable, and the `with...` functions in this folder return changed copies.
 */

import type { PickedFile } from "@dekuper/client";
import { splitSweeps, taskOfTrial, trialsOf } from "@dekuper/client/internal/tasks";
import type { TaskWarning } from "@dekuper/protocol";
import { parseTaskFile, type TaskFile } from "@dekuper/protocol";
import type { Address, Hex } from "viem";

/** A subset of `FileSystemHandle`, declared here because this file is also compiled without the DOM types. */
export interface DiskHandle {
  readonly kind: "file" | "directory";
  readonly name: string;
}

/** A file or a folder that the user has added. */
export interface DraftSource {
  readonly name: string;
  /** True if this folder is the task's working directory. The paths of its files are not prefixed with `name`. */
  readonly isProject: boolean;
  /** When the user added the source, in Unix milliseconds. */
  readonly addedAt: number;
  /** Lets the page reread the source from disk for each run. Without a handle, the draft uses a copy made at `addedAt`. */
  readonly handle?: DiskHandle | undefined;
  /** A hash of the source's paths, sizes and modification times when it was last read. */
  readonly fingerprint?: string | undefined;
  /** The paths in this source that are excluded from the upload. */
  readonly leftOut: readonly string[];
  /** True while the source's files are unavailable to the draft, which prevents a run from starting. */
  readonly isUnread?: boolean | undefined;
}

/** The settings that `inferTask` derived from a draft's files. */
export interface InferredSettings {
  /** Inferred values by field path, such as `resources.cuda`. Each is kept up to date until the user overrides it. */
  readonly fields: Readonly<Record<string, unknown>>;
  readonly warnings: readonly TaskWarning[];
}

/** A run whose tuned model a recipe continues. */
export interface EarlierRun {
  readonly id: string;
  readonly name: string;
}

/** The state of a draft whose task a recipe generates from the user's data. */
export interface RecipeState {
  /** The name of the added file or folder, and when it was added, in Unix milliseconds. */
  readonly data?: { readonly name: string; readonly addedAt: number } | undefined;
  readonly earlier?: EarlierRun | undefined;
  /** What the user has chosen in the data panel, as JSON. */
  readonly choices?: object | undefined;
  /** The task file as it was last generated. Any difference from the draft's is the user's. */
  readonly generated?: string | undefined;
  /** What the recipe expects of the generated task. `trainingSeconds` is for a modest machine. */
  readonly estimate?: { readonly trainingSeconds: number; readonly checkpointBytes: number } | undefined;
  /** True while the draft's task and files are those of `data` and `choices`. */
  readonly isChecked?: boolean | undefined;
}

/** A run that has not been ordered yet: a task file and the files that go with it. */
export interface Draft {
  readonly yaml: string;
  /** The contents of the files that are open in the editor, by path. */
  readonly texts: Readonly<Record<string, string>>;
  /** The files that are not open in the editor. */
  readonly files: readonly PickedFile[];
  readonly sources?: readonly DraftSource[] | undefined;
  /** The entry point: the added script to run, or the added task file that `yaml` came from. Empty until one is chosen. */
  readonly start?: string | undefined;
  /** A hash of the task file named by `start`, as it was last read from disk. */
  readonly taskDigest?: string | undefined;
  readonly inferred?: InferredSettings | undefined;
  readonly recipe?: RecipeState | undefined;
  /** The paths in `texts` that the user has edited on the page. Changes on disk do not overwrite them. */
  readonly editedHere?: readonly string[] | undefined;
  /** Values for the variables that the task file lists by name only. The CLI would read these from its environment. */
  readonly secrets: Readonly<Record<string, string>>;
  /** The hyperparameter sweep, such as `lr=1e-3,1e-4 batch=8,16`. */
  readonly sweep?: string | undefined;
  /** For a sweep, keeps the trials that have succeeded, even if the code has changed since. */
  readonly onlyFailed?: boolean | undefined;
  /** The time limit to apply when the task file is in another tool's format. */
  readonly duration?: string | undefined;
  /** Resource values that the app chose. They are adjusted when the GPUs change, unless the user has overridden them. */
  readonly fitted?: Readonly<Record<string, string | number>> | undefined;
  /** The id of the run whose saved files this run resumes from. */
  readonly resume?: Hex | undefined;
  /** Set for a managed run. A shared link never carries it, because the controller's provider is trusted with the budget. */
  readonly managed?:
    | { readonly controller?: Address | undefined; readonly disk?: string | undefined }
    | undefined;
  /** True if the task's `only` came from a link or a click on an offer, and so makes no node trusted. */
  readonly isPreselected?: boolean | undefined;
  /** A notice to show above the form. */
  readonly note?: string | undefined;
  /** True once the user has changed the draft. */
  readonly isEdited?: boolean | undefined;
}

/** An update to a draft that may need to read files, and can therefore be asynchronous. */
export type DraftUpdate = (draft: Draft) => Draft | Promise<Draft>;

export const TASK_FILE = "task.yaml";

export const isTaskFile = (path: string): boolean => /^([^/]*\.)?(task|dstack|sky)\.ya?ml$/.test(path);

export const firstPathSegment = (path: string): string => path.replace(/\/.*/s, "");

/**
 * Returns the added file or folder that a path belongs to. Files from examples, shared links and Dekuper versions up to
 * 0.2.0 have no source.
 */
export const sourceOf = ({ sources = [] }: Draft, path: string): DraftSource | undefined =>
  sources.find(({ name, isProject }) => !isProject && name === firstPathSegment(path)) ??
  sources.find(({ isProject }) => isProject);

export const newDraft = (parts: Partial<Draft> & Pick<Draft, "yaml">): Draft => ({
  texts: {},
  files: [],
  secrets: {},
  ...parts,
});

export const sweepsOf = ({ sweep = "" }: Draft): string[] => splitSweeps(sweep);

/** Parses a draft's task file in the same way as the CLI. `trial` selects one trial of the sweep, counting from 1. */
export function taskFileOf(draft: Draft, trial?: number): TaskFile {
  const file = {
    ...parseTaskFile(draft.yaml, TASK_FILE, "task", { duration: draft.duration || undefined }),
    ...(draft.inferred && { inferred: { hasFile: true, warnings: draft.inferred.warnings } }),
  };
  return trial === undefined ? file : taskOfTrial(file, trial, trialsOf(sweepsOf(draft))[trial - 1] ?? {});
}

export const allFilesOf = ({ texts, files }: Draft): PickedFile[] => [
  ...Object.entries(texts).map(([path, text]) => ({ path, blob: new Blob([text]) })),
  ...files.filter(({ path }) => !Object.hasOwn(texts, path)),
];
