import { execFileSync } from "node:child_process";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";

const SETTINGS = ["user.name=Test", "user.email=test@example.org", "commit.gpgsign=false"];

export function git(cwd: string, ...args: string[]): void {
  execFileSync("git", [...SETTINGS.flatMap((setting) => ["-c", setting]), ...args], { cwd, stdio: "pipe" });
}

/** Makes a temporary git repository with these files, and commits nothing. */
export function repository(files: Readonly<Record<string, string>>): string {
  const folder = scratchFolder(files);
  git(folder, "init", "--initial-branch=main");
  return folder;
}
