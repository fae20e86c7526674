/** Installs a small release from a repository of its own, with the real git and npm. */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { basename, join } from "node:path";
import { describe, it } from "node:test";
import { pathToFileURL } from "node:url";
import { scratchFolder, writeFiles } from "../../packages/protocol/test/scratch.ts";
import { root } from "../lib/run-suite.ts";
import { whyMissing } from "./history.ts";
import { installRelease, WORKSPACES } from "./install.ts";

const git = (cwd: string, ...args: string[]): string =>
  execFileSync(
    "git",
    ["-c", "user.name=Test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false", ...args],
    {
      cwd,
      encoding: "utf8",
    },
  ).trim();

const origin = scratchFolder({
  "package.json": JSON.stringify({ name: "repository", workspaces: WORKSPACES }),
  ...Object.fromEntries(
    WORKSPACES.map((name) => [
      `${name}/package.json`,
      JSON.stringify({ name: `@test/${basename(name)}`, version: "1.0.0" }),
    ]),
  ),
  "cli/words": "released",
});
execFileSync("npm", ["install", "--package-lock-only", "--offline", `--prefix=${origin}`], { cwd: origin });
git(origin, "init", "--quiet");
git(origin, "add", ".");
git(origin, "commit", "--quiet", "--message", "Release");
const release = { version: "1.0.0", commit: git(origin, "rev-parse", "HEAD") };
writeFiles(origin, { "cli/words": "later" });
git(origin, "commit", "--quiet", "--all", "--message", "Change");

function shallowClone(): string {
  const clone = scratchFolder();
  git(clone, "clone", "--quiet", "--depth=1", pathToFileURL(origin).href, ".");
  return clone;
}

const wordsIn = (folder: string): string =>
  readFileSync(join(folder, "node_modules/@test/cli/words"), "utf8");

describe("a release", () => {
  it("is fetched in a shallow clone, and installed only once", async () => {
    const options = { repository: shallowClone(), cacheDir: scratchFolder() };
    const folders = await Promise.all([installRelease(release, options), installRelease(release, options)]);
    assert.deepEqual(folders.map(wordsIn), ["released", "released"]);
    rmSync(join(options.repository, ".git"), { recursive: true });
    assert.equal(await installRelease(release, options), folders[0]);
  });

  it("is installed afresh after a killed installation", async () => {
    const cacheDir = scratchFolder({ [`releases/${release.commit}.draft/half`]: "" });
    const folder = await installRelease(release, { repository: origin, cacheDir });
    assert.deepEqual([wordsIn(folder), existsSync(join(folder, "half"))], ["released", false]);
  });

  it("that cannot be fetched gives an error that names the cure, and leaves nothing in the cache", async () => {
    const options = { repository: shallowClone(), cacheDir: scratchFolder() };
    git(options.repository, "remote", "remove", "origin");
    await assert.rejects(
      installRelease(release, options),
      /Release 1\.0\.0 is commit .*git fetch --unshallow/,
    );
    assert.equal(existsSync(join(options.cacheDir, "releases", release.commit)), false);
  });
});

describe("a source archive", () => {
  it("has no history, even if it lies in a clone that has the commit", async () => {
    writeFiles(origin, { "archive/package.json": "{}" });
    assert.equal(await whyMissing(release, origin), undefined);
    assert.match((await whyMissing(release, join(origin, "archive"))) ?? "", /has no git history/);
  });

  it("installs no release and skips the tests that need one, with a line that says why", () => {
    const archive = scratchFolder();
    const copied = [
      "test/integration",
      "test/kit",
      "test/lib",
      "test/managed",
      "test/releases",
      "package.json",
    ];
    for (const path of copied) cpSync(join(root, path), join(archive, path), { recursive: true });
    for (const name of readdirSync(root))
      if (![".git", "test", ...copied].includes(name)) symlinkSync(join(root, name), join(archive, name));
    const outputOf = (...args: string[]): string => {
      const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
      const ended = spawnSync(process.execPath, args, { cwd: archive, env, encoding: "utf8" });
      assert.equal(ended.status, 0, ended.stdout + ended.stderr);
      return ended.stdout;
    };
    const why = /Release \S+ is commit \w+, but .* has no git history/;
    assert.match(outputOf("test/releases/install.ts"), why);
    const reported = outputOf(
      "--test-reporter=./test/lib/reporter.ts",
      "test/releases/allowances.slow.test.ts",
    );
    for (const line of reported.trim().split("\n")) {
      const outcome = JSON.parse(line);
      assert.equal(outcome.state, "skipped");
      assert.match(outcome.name, why);
    }
  });
});
