import { z } from "zod";
import { passthroughObject } from "../base/codecs.ts";
import { pathProblem } from "../sealed/path.ts";

const globPatternsSchema = z.array(z.string().min(1).max(128)).min(1).max(16).optional();

/** Selects files of a repository: those at or under `path` that match `include` and do not match `exclude`. */
export const selectionSchema = passthroughObject({
  path: z
    .string()
    .max(255)
    .refine((path) => path === "" || pathProblem(path) === undefined),
  include: globPatternsSchema,
  exclude: globPatternsSchema,
});
export type Selection = z.output<typeof selectionSchema>;

/**
 * Returns a file's path relative to the selection: empty if the selection is that very file, and undefined if the file is
 * not selected.
 */
export function selectedPath(
  file: string,
  { path = "", include, exclude }: Partial<Selection> = {},
): string | undefined {
  if (file === path) return include === undefined ? "" : undefined;
  if (path !== "" && !file.startsWith(`${path}/`)) return undefined;
  const below = path === "" ? file : file.slice(path.length + 1);
  const isIn = (pattern: string) =>
    matchesGlob(pattern, below) || matchesGlob(`${pattern.replace(/\/$/, "")}/*`, below);
  return (include?.some(isIn) ?? true) && !exclude?.some(isIn) ? below : undefined;
}

/**
 * Matches a glob like Hugging Face's `allow_patterns`, where `*` also matches slashes. It never backtracks beyond the last
 * `*`.
 */
export function matchesGlob(pattern: string, text: string): boolean {
  const plain = pattern.replaceAll("**/", "*");
  let [at, star, retry] = [0, -1, 0];
  for (let read = 0; read < text.length;) {
    if (plain[at] === "*") [star, retry] = [at++, read];
    else if (plain[at] === "?" || plain[at] === text[read]) [at, read] = [at + 1, read + 1];
    else if (star < 0) return false;
    else [at, read] = [star + 1, ++retry];
  }
  return /^\**$/.test(plain.slice(at));
}
