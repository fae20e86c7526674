import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { root } from "../lib/run-suite.ts";

const listing = execFileSync("git", ["ls-files", "-z", "--cached", "--others", "--exclude-standard"], {
  cwd: root,
  encoding: "utf8",
  maxBuffer: 16 * 1024 * 1024,
});

/** Every file that a commit of this checkout would contain, by its path from the root. */
export const files: ReadonlySet<string> = new Set(
  listing.split("\0").filter((path) => path !== "" && existsSync(join(root, path))),
);

/** Every folder with such a file in it. */
export const folders: ReadonlySet<string> = new Set([...files].flatMap(foldersOf));

export const read = (path: string): string => readFileSync(join(root, path), "utf8");

/** Tells whether this file is code written by people, not generated. */
export function isHandWritten(path: string): boolean {
  return /\.(tsx?|mjs|cjs|sol|go|css|sh)$/.test(path) && !path.startsWith("packages/protocol/src/abi/");
}

/** `a/b/c.md` is in `a` and `a/b`. */
function foldersOf(path: string): readonly string[] {
  const parent = posix.dirname(path);
  return parent === "." ? [] : [parent, ...foldersOf(parent)];
}
