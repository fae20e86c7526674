import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { extname, join } from "node:path";

export type Language = "go" | "python" | "shell" | "workflows";

/** Paths of the files that are older than the linters. */
export const exempt: readonly string[] = readFileSync(join(import.meta.dirname, "exempt.txt"), "utf8")
  .split("\n")
  .filter((line) => line !== "" && !line.startsWith("#"));

const BY_EXTENSION: Readonly<Record<string, Language>> = { ".go": "go", ".py": "python", ".sh": "shell" };

/** Returns the files of a language that a commit of the checkout would hold, without the exempt ones. */
export function filesToLint(checkout: string, language: Language): string[] {
  const args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
  return execFileSync("git", args, { cwd: checkout, encoding: "utf8" })
    .split("\0")
    .filter((path) => path !== "" && !exempt.includes(path) && existsSync(join(checkout, path)))
    .filter((path) => languageOf(join(checkout, path)) === language);
}

/** A file without an extension says its language in its `#!` line. */
export function languageOf(file: string): Language | undefined {
  if (/\/\.github\/workflows\/[^/]+\.ya?ml$/.test(file)) return "workflows";
  if (extname(file) !== "") return BY_EXTENSION[extname(file)];
  const [, program] = /^#!.*\b(sh|bash|python3?)\b/.exec(readFileSync(file, "utf8")) ?? [];
  if (program === undefined) return undefined;
  return program.startsWith("python") ? "python" : "shell";
}
