import { z } from "zod";

/** Maximum number of a task's named volumes. */
export const MAX_VOLUMES = 8;

const PLAIN = /^(\/[\w-][\w.-]*|\/\.[\w-][\w.-]*){1,8}$/;
/** Folders that every pod already uses. No volume may be mounted at or below them. */
const TAKEN =
  /^\/(input|workspace|output|checkpoint|dekuper|tmp|proc|sys|dev|etc|run|bin|sbin|lib|lib64)(\/|$)/;
/** Folders where a mounted volume would hide the image's own files. */
const OF_THE_IMAGE = /^\/(usr(\/(bin|lib|local))?|var(\/run)?|opt|root|home)$/;

/** Returns what was expected of a volume's path, or undefined if it is fine. */
export function mountProblem(path: string): string | undefined {
  if (path.length > 128 || !PLAIN.test(path))
    return "an absolute path of letters, digits, - and _, such as /data";
  return TAKEN.test(path) || OF_THE_IMAGE.test(path)
    ? `a folder that the task does not have yet, such as /data, and not ${path}`
    : undefined;
}

export const mountPathSchema = z.string().refine((path) => mountProblem(path) === undefined);

/** Tells whether all paths are distinct and none is nested inside another. */
export function areApart(paths: readonly string[]): boolean {
  return paths.every((path, at) =>
    paths.every((other, to) => at === to || !`${path}/`.startsWith(`${other}/`)),
  );
}
