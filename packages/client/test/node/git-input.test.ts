import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdir, readdir, rm, symlink, utimes, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { inspect } from "node:util";
import { parseTaskFile } from "@dekuper/protocol";
import { scratchFolder, writeFiles } from "../../../protocol/test/scratch.ts";
import { readInputs, summariseInputs } from "../../src/node/inputs.ts";
import { newHome, withEnv } from "../project-folder.ts";

describe("a git repository as an input", () => {
  const dir = scratchFolder();
  const address = `git+file://${dir}/code.git`;
  let first: string;
  const git = (...args: string[]) =>
    execFileSync("git", ["-C", join(dir, "code.git"), "-c", "user.name=a", "-c", "user.email=a@b", ...args], {
      encoding: "utf8",
    }).trim();
  const commit = async (text: string) => {
    await writeFile(join(dir, "code.git/train.py"), text);
    git("add", "--force", ".");
    git("commit", "--quiet", "--message", text);
    return git("rev-parse", "HEAD");
  };
  const read = async (from: string) =>
    readInputs(parseTaskFile(`name: a\nresources: { duration: 1h }\ninputs: ["${from}"]\n`), dir);
  const textOf = async ({ files }: Awaited<ReturnType<typeof read>>) => {
    const file = files.find(({ path }) => path === "code/train.py");
    return Buffer.from((await file?.read(0, file.size)) ?? []).toString();
  };

  after(() => newHome()); // other files' tests run in this process too
  before(async () => {
    newHome();
    process.env.XDG_CACHE_HOME = join(dir, "cache");
    writeFiles(join(dir, "code.git"), { ".gitignore": "*.bin\n", "kept.bin": "x", "node_modules/a.js": "x" });
    git("init", "--quiet", "--initial-branch=main");
    await symlink("train.py", join(dir, "code.git/link"));
    await symlink(join(dir, "code.git/.git"), join(dir, "code.git/outside"));
    git("update-index", "--add", "--cacheinfo", `160000,${"1".repeat(40)},submodule`);
    await mkdir(join(dir, "code.git/submodule"));
    first = await commit("one");
    git("tag", "--annotate", "--message=v1", "v1");
    await commit("two");
  });

  it("is sent whole as it was at the commit, tag or branch", async () => {
    const found = await read(`${address}@v1`);
    assert.deepEqual(
      found.files.map(({ path }) => path),
      ["code/.gitignore", "code/kept.bin", "code/node_modules/a.js", "code/train.py"],
    );
    assert.deepEqual(found.links, [{ path: "code/link", target: "train.py" }]);
    assert.deepEqual(found.leftOut, ["code/outside", "code/submodule"]);
    assert.deepEqual(summariseInputs(found)?.commits, [`${address}@${first}`]);
    assert.equal(await textOf(found), "one");
    assert.equal(await textOf(await read(`${address}@${first}`)), "one");
    assert.equal(await textOf(await read(address)), "two");
    assert.equal(await textOf(await read(`${address}@main`)), "two");
  });

  it("leaves the cache when no run has used it for a month", async () => {
    const cache = join(dir, "cache/dekuper/git");
    const old = join(cache, "old");
    await rm(cache, { recursive: true, force: true });
    await mkdir(old, { recursive: true });
    await utimes(old, new Date(), new Date(Date.now() - 31 * 86_400_000));
    await read(`${address}@v1`);
    const kept = await readdir(cache);
    assert.deepEqual(kept, [kept.find((name) => name.endsWith(first))]);
  });

  it("is the same input after the cache was emptied", async () => {
    const times = async () => (await read(`${address}@v1`)).files.map(({ mtime }) => mtime);
    const before = await times();
    await rm(join(dir, "cache"), { recursive: true });
    assert.deepEqual(await times(), before);
  });

  it("is shown without the token in its address, also in errors", async () => {
    const host = "https://me:s3cret@git.invalid/";
    const rewritten = {
      GIT_CONFIG_COUNT: "1",
      GIT_CONFIG_KEY_0: `url.file://${dir}/.insteadOf`,
      GIT_CONFIG_VALUE_0: host,
    };
    await withEnv(rewritten, async () => {
      const { commits } = await read(`git+${host}code.git@v1`);
      assert.deepEqual(commits, [`git+https://git.invalid/code.git@${first}`]);
      for (const rest of ["code.git@v9", "none.git", "code.git@-"])
        await assert.rejects(read(`git+${host}${rest}`), (error) => !inspect(error).includes("s3cret"));
    });
  });

  it("is refused with git's own words if it has no such version, or does not exist", async () => {
    await assert.rejects(read(`${address}@v9`), { code: "INPUT_MISSING", message: /no branch or tag v9/ });
    await assert.rejects(read(`${address}x`), { code: "INPUT_MISSING" });
    await assert.rejects(read("git+https://host"), { code: "TASK_FILE_INVALID" });
  });
});
