/** Asks git which files have changed. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { listFiles, RECORD_FILE } from "./checkout.ts";

/** A renamed file is in both lists, under its new and its old path. */
export interface Changes {
  /** Modified and new files. */
  readonly present: readonly string[];
  readonly deleted: readonly string[];
}

/** Returns the staged, unstaged and untracked changes, and those of the commits since this branch left `base`. */
export function changesIn(root: string, base = "HEAD"): Changes {
  if (listFiles(root) === undefined)
    throw new Error("--changed needs git and a git checkout. Without them, choose suites with --only.");
  const git = (...args: string[]): string => {
    const { status, stdout, stderr } = spawnSync("git", args, {
      cwd: root,
      encoding: "utf8",
      maxBuffer: Infinity,
    });
    if (status === 0) return stdout;
    throw new Error(
      `Cannot compare with "${base}": ${stderr.replace(/^fatal: /, "").trim() || "it shares no commit with HEAD"}. --changed takes a branch or a commit.`,
    );
  };
  const commit = git("merge-base", "--end-of-options", base, "HEAD").trim();
  const tracked = git("diff", "-z", "--name-only", "--no-renames", "--relative", commit, "--");
  const untracked = git("ls-files", "-z", "--others", "--exclude-standard");
  const files = [...new Set(`${tracked}${untracked}`.split("\0"))]
    .filter((file) => file !== "" && file !== RECORD_FILE)
    .sort();
  const { present = [], deleted = [] } = Object.groupBy(files, (file) =>
    existsSync(join(root, file)) ? "present" : "deleted",
  );
  return { present, deleted };
}
