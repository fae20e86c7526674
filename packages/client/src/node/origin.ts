/** Describes where a run comes from, for its record. */
import { basename, dirname, resolve } from "node:path";
import type { TaskFile } from "@dekuper/protocol";
import { slugify } from "@dekuper/protocol";
import { parseDocument } from "yaml";
import type { Origin } from "../run/record.ts";
import { readTextOrEmpty, realFolder, repositoryIdsOf, repositoryOf, rootOf } from "./repository.ts";
import { defaultTaskNameAt } from "./task-file.ts";

/** Returns the paths to record for a new run: the task file, its folder, the project root and the working directory. */
export function originOf(file: string): Origin {
  const path = resolve(file);
  const folder = realFolder(dirname(path));
  return {
    file: path,
    project: folder,
    root: rootOf(folder),
    startedIn: realFolder("."),
    repository: repositoryIdsOf(repositoryOf(folder)),
  };
}

/** Returns the origin that a task in the working directory would have. */
export const originHere = (): Origin => originOf("task.yaml");

/** Returns the name that Dekuper gives a task by itself, or undefined if its file names it. */
export function derivedNameOf(path: string, file: TaskFile | undefined): string | undefined {
  if (file?.inferred?.name !== undefined) return file.inferred.name;
  if (file !== undefined && "restorations" in file) return file.name;
  // The task file of `train.py` is `train.task.yaml`. It was written with the script's name, even if the user has edited it since.
  const [, script] = /^(.+)\.task\.yaml$/.exec(basename(path)) ?? [];
  const text = readTextOrEmpty(path);
  // `tune` and `predict` name a task after its data, and write no file.
  if (text === "") return script && (file?.inferred === undefined && file ? file.name : slugify(script));
  if (!parseDocument(text, { logLevel: "silent" }).has("name")) return slugify(defaultTaskNameAt(path));
  return script && slugify(script);
}
