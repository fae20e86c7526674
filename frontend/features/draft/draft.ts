import { type PickedFile, taskOfTrial, trialsOf } from "@dekuper/client";
import { parseTaskFile, type TaskFile } from "@dekuper/protocol";
import type { Hex } from "viem";

/** A run before its order: a task file, and what would lie beside it. */
export interface Draft {
  readonly yaml: string;
  /** The files that the page edits, by path. */
  readonly texts: Readonly<Record<string, string>>;
  /** All other files. */
  readonly files: readonly PickedFile[];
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
  const file = parseTaskFile(draft.yaml, TASK_FILE, "task", { duration: draft.duration || undefined });
  return trial === undefined ? file : taskOfTrial(file, trial, trialsOf(sweepsOf(draft))[trial - 1] ?? {});
}

export const allFilesOf = ({ texts, files }: Draft): PickedFile[] => [
  ...Object.entries(texts).map(([path, text]) => ({ path, blob: new Blob([text]) })),
  ...files.filter(({ path }) => !Object.hasOwn(texts, path)),
];
