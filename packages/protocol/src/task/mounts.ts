import { z } from "zod";

/** Maximum number of a task's named volumes. */
export const MAX_VOLUMES = 8;

const MOUNT_PATH_PATTERN = /^(\/[\w-][\w.-]*|\/\.[\w-][\w.-]*){1,8}$/;
/** Folders that every pod already uses. No volume may be mounted at or below them. */
const RESERVED_PATH_PATTERN =
  /^\/(input|workspace|output|checkpoint|dekuper|tmp|proc|sys|dev|etc|run|bin|sbin|lib|lib64)(\/|$)/;
/** Folders where a mounted volume would hide the image's own files. */
const IMAGE_FOLDER_PATTERN = /^\/(usr(\/(bin|lib|local))?|var(\/run)?|opt|root|home)$/;

/** Returns what was expected of a volume's path, or undefined if it is fine. */
export function mountProblem(path: string): string | undefined {
  if (path.length > 128 || !MOUNT_PATH_PATTERN.test(path))
    return "an absolute path of letters, digits, - and _, such as /data";
  return RESERVED_PATH_PATTERN.test(path) || IMAGE_FOLDER_PATTERN.test(path)
    ? `a folder that the task does not have yet, such as /data, and not ${path}`
    : undefined;
}

export const mountPathSchema = z.string().refine((path) => mountProblem(path) === undefined);

/** Tells whether all paths are distinct and none is nested inside another. */
export function arePathsDisjoint(paths: readonly string[]): boolean {
  return paths.every((path, at) =>
    paths.every((other, to) => at === to || !`${path}/`.startsWith(`${other}/`)),
  );
}
