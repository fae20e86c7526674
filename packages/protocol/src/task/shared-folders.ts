/** The folders that a lab's workstations mount in members' tasks, read-only and at their own paths. */
import { z } from "zod";
import { mountProblem } from "./mounts.ts";

/** The most folders of one workstation, and the total length of their paths. They must fit into its offer. */
export const MAX_NODE_FOLDERS = 8;
export const MAX_NODE_FOLDERS_LENGTH = 400;
/** The most folders of a whole lab that one task can get. */
export const MAX_TASK_FOLDERS = 48;
/** The most paths in those folders by which a task chooses its workstation. */
export const MAX_SHARED_PATHS = 24;
export const MAX_SHARED_PATH_LENGTH = 200;

/** Besides those of `mountProblem`: where images keep their programs, packages and home folder. */
const IMAGE_TREE = /^\/(usr|root|var\/(run|tmp|cache|log)|opt\/(conda|venv|nvidia))(\/|$)|^\/var\/lib$/;

/** Returns why a pod cannot have a shared folder at this path. */
export function sharedFolderProblem(path: string): "syntax" | "taken" | undefined {
  if (path === "/" || IMAGE_TREE.test(path)) return "taken";
  if (mountProblem(path) === undefined) return undefined;
  return path.length <= 128 && /^(\/[\w.-]+){1,8}$/.test(path) ? "taken" : "syntax";
}

export const sharedFolderSchema = z.string().refine((path) => sharedFolderProblem(path) === undefined);

/** An absolute path without `.` and `..`. It has no colon, which separates the paths in a pod's variable. */
export const sharedPathSchema = z
  .string()
  .max(MAX_SHARED_PATH_LENGTH)
  .regex(/^(\/(?!\.\.?(\/|$))[^/:\p{C}]+)+$/u);

/** Returns the folder in which a path lies. */
export const sharedFolderOf = (path: string, folders: readonly string[] = []): string | undefined =>
  folders.find((folder) => `${path}/`.startsWith(`${folder}/`));

/** Returns a refusal if a node's folders cannot hold one of the paths that a task needs. */
export function unsharedPathOf(
  paths: readonly string[] = [],
  folders: readonly string[] = [],
): { readonly reason: "not-shared"; readonly needs: string } | undefined {
  const path = paths.find((one) => sharedFolderOf(one, folders) === undefined);
  return path === undefined ? undefined : { reason: "not-shared", needs: path.slice(0, 128) };
}
