import { existsSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { root } from "../lib/run-suite.ts";
import type { Release } from "./releases.ts";

/**
 * Fetches the release's commit if the clone lacks it, as a shallow one does. Returns undefined if the commit is there, and
 * otherwise one line with the reason and the cure. A test that needs the release takes the result as its `skip`.
 */
export async function whyMissing(
  { version, commit }: Release,
  repository = root,
): Promise<string | undefined> {
  const what = `Release ${version} is commit ${commit.slice(0, 7)}`;
  // Git would otherwise ask a repository around the folder, and fetch into it.
  if (!existsSync(join(repository, ".git")))
    return `${what}, but ${repository} has no git history. Clone the repository to test against it.`;
  const env = { ...process.env, GIT_TERMINAL_PROMPT: "0" };
  const git = (...args: string[]): Promise<string> =>
    runCommand("git", args, { cwd: repository, env, endsWithUs: true });
  try {
    await git("cat-file", "-e", `${commit}^{tree}`).catch(async () => {
      // `--depth` would make a complete clone shallow.
      const isShallow = (await git("rev-parse", "--is-shallow-repository")).trim() === "true";
      await git("fetch", "--no-tags", ...(isShallow ? ["--depth=1"] : []), "origin", commit);
    });
    return undefined;
  } catch {
    return (
      `${what}, which ${repository} lacks and cannot fetch from origin. ` +
      "Run `git fetch --unshallow`, or clone the repository with its history."
    );
  }
}
