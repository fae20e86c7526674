import { basename, relative, resolve } from "node:path";
import type { SourceFolder, TaskSpec } from "@dekuper/protocol";
import { sharedFolderOf } from "@dekuper/protocol/internal";
import { shellQuoted } from "../../base/shell-syntax.ts";
import { type TaskWarning, type WarningFix, withFix } from "../../model/task-problems.ts";
import { isKeyPath } from "../../task/inputs/key-files.ts";
import type { Env } from "../bucket/address.ts";
import { isWithin } from "../inputs/disk.ts";

/** The user's machine, and what a task takes from it. Paths are absolute. */
export interface Machine {
  readonly env: Env;
  readonly home: string;
  /** The folder that becomes /input, and the one in which the command would start. */
  readonly root: string;
  readonly start: string;
  readonly inputs: SourceFolder;
  readonly spec: Pick<TaskSpec, "env" | "mounts" | "remoteInputs" | "sharedFolders">;
  readonly setup: string;
}

export const outsideWarning = (message: string, fix?: WarningFix): TaskWarning =>
  withFix({ kind: "outside-project", message }, fix);

/** Tools keep their logins in hidden files and folders. */
export const mayHoldLogin = ({ home }: Machine, path: string): boolean =>
  isKeyPath(path, false) || path.includes("/.") || isWithin(home, path);

export const resolveHere = ({ home, start }: Machine, path: string): string =>
  resolve(
    start,
    path.replace(/^~(?=$|\/)/, () => home),
  );

/** Returns a path as the user would type it. */
export const typedPath = ({ home }: Machine, path: string): string =>
  isWithin(path, home) && path !== home ? `~/${shellQuoted(relative(home, path))}` : shellQuoted(path);

/** Returns where a local path lies in the pod, and the flags that get it there. */
export function routeToPod(
  machine: Machine,
  path: string,
): { readonly inPod: string; readonly flags: string[] } {
  const { root, inputs, spec } = machine;
  if (!isWithin(path, root) && sharedFolderOf(path, spec.sharedFolders)) return { inPod: path, flags: [] };
  const sent = inputs.files.find(({ onDisk = "" }) => onDisk === path || onDisk.startsWith(`${path}/`));
  if (isWithin(path, root) || sent?.onDisk === undefined)
    return {
      inPod: resolve("/input", isWithin(path, root) ? relative(root, path) : basename(path)),
      flags: sent || path === root ? [] : [`--input ${typedPath(machine, path)}`],
    };
  return { inPod: resolve("/input", sent.path, relative(sent.onDisk, path)), flags: [] };
}
