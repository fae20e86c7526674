import type { PickedFile } from "@dekuper/client";
import { type TaskWarning, taskOfTrial, trialsOf } from "@dekuper/client/internal";
import { parseTaskFile, type TaskFile } from "@dekuper/protocol";
import type { Hex } from "viem";

/** A `FileSystemHandle`. Programs without a browser's types read this file too. */
export interface Handle {
  readonly kind: "file" | "directory";
  readonly name: string;
}

/** A file or a folder that the user has added. */
export interface Source {
  readonly name: string;
  /** True for the folder in which the task starts. Its files have no `name` before their paths. */
  readonly isProject: boolean;
  /** When the user added it. Unix time, milliseconds. */
  readonly addedAt: number;
  /** With it, the page reads the disk anew for each run. Without it, the draft has a copy from `addedAt`. */
  readonly handle?: Handle | undefined;
  /** A digest of its paths, sizes and dates at the last reading. */
  readonly fingerprint?: string | undefined;
  /** The paths in it that are excluded. */
  readonly leftOut: readonly string[];
  /** True while the draft lacks its files. Then no run starts. */
  readonly isUnread?: boolean | undefined;
}

/** What `inferTask` has made of a draft's files. */
export interface Inferred {
  /** By path, such as `resources.cuda`. Each follows the files until the user changes it. */
  readonly fields: Readonly<Record<string, unknown>>;
  readonly warnings: readonly TaskWarning[];
}

/** A run before its order: a task file, and what would lie beside it. */
export interface Draft {
  readonly yaml: string;
  /** The files that the page edits, by path. */
  readonly texts: Readonly<Record<string, string>>;
  /** All other files. */
  readonly files: readonly PickedFile[];
  readonly sources?: readonly Source[] | undefined;
  /** The added script that it runs, or the added task file that `yaml` comes from. Empty until the user has chosen one. */
  readonly start?: string | undefined;
  /** A digest of that task file, as it was read. */
  readonly taskDigest?: string | undefined;
  readonly inferred?: Inferred | undefined;
  /** The paths of the `texts` that the user has edited. They no longer follow the disk. */
  readonly editedHere?: readonly string[] | undefined;
  /** Stands in for the shell of the command: values for the names in the task file that have none. */
  readonly secrets: Readonly<Record<string, string>>;
  /** Such as `lr=1e-3,1e-4 batch=8,16`. */
  readonly sweep?: string | undefined;
  /** The time limit for a file of another tool. */
  readonly duration?: string | undefined;
  /** Resources that the app chose. They follow the GPUs until the user changes them. */
  readonly fitted?: Readonly<Record<string, string | number>> | undefined;
  /** The run from whose saved files it goes on. */
  readonly resume?: Hex | undefined;
  /** What the page says above the draft. */
  readonly note?: string | undefined;
  /** True once the user has changed it. */
  readonly isEdited?: boolean | undefined;
}

export const TASK_FILE = "task.yaml";

export const isTaskFile = (path: string): boolean => /^([^/]*\.)?(task|dstack|sky)\.ya?ml$/.test(path);

export const topOf = (path: string): string => path.replace(/\/.*/s, "");

/** Returns the file or folder with which a path was added. Undefined for the files of examples, links and releases up to 0.2.0. */
export const sourceOf = ({ sources = [] }: Draft, path: string): Source | undefined =>
  sources.find(({ name, isProject }) => !isProject && name === topOf(path)) ??
  sources.find(({ isProject }) => isProject);

export const newDraft = (parts: Partial<Draft> & Pick<Draft, "yaml">): Draft => ({
  texts: {},
  files: [],
  secrets: {},
  ...parts,
});

export const sweepsOf = ({ sweep = "" }: Draft): string[] =>
  sweep
    .trim()
    .replace(/\s*([,=])\s*/g, "$1")
    .split(/\s+/)
    .filter(Boolean);

/** Reads a draft as the command does. `trial`: its number in the sweep, from 1. */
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
