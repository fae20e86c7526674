import { deepEqual, equal, rejects } from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { unless } from "../../../../../test/lib/needs.ts";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { newHome, Project, pathsOf, withEnv } from "../../project-folder.ts";

const POINTER = `version https://git-lfs.github.com/spec/v1\noid sha256:${"ab".repeat(32)}\nsize 300000\n`;
const ATTRIBUTES = "*.bin filter=lfs diff=lfs merge=lfs -text\n";

function commit(project: Project): string {
  project.git("add", ".");
  project.git("commit", "--quiet", "--message=all");
  return `git+file://${project.folder}`;
}

/** Replaces a file of the only checkout in the cache by a pointer. */
function spoilCache(home: string, name: string): void {
  const cache = join(home, ".cache/dekuper/git");
  writeFileSync(join(cache, readdirSync(cache)[0] ?? "", name), POINTER);
}

describe("a pointer of Git LFS", () => {
  after(() => newHome()); // other files' tests run in this process too

  it("is refused in a local folder and by name, unless it stays at home", async () => {
    newHome();
    const project = new Project({ "m/a.bin": POINTER, "m/b.bin": POINTER.replaceAll("\n", "\r\n") });
    project.write({ "about.md": `${POINTER}\nThis is what a pointer looks like.` });
    await rejects(project.read(["."]), {
      code: "INPUT_MISSING",
      message: "inputs: m/a.bin and 1 more are Git LFS pointers, not the files.",
      hint: /git lfs pull/,
    });
    await rejects(project.read(["m/b.bin"]), /m\/b\.bin is a Git LFS pointer/);
    project.write({ ".dekuperignore": "m/\n" });
    deepEqual(pathsOf(await project.read(["."])), [".dekuperignore", "about.md"]);
  });

  it("is refused in a git input if git-lfs is not installed", async () => {
    const home = newHome();
    const project = new Project({ ".gitattributes": ATTRIBUTES, "a.bin": POINTER });
    project.git("init", "--quiet");
    const address = commit(project);
    const PATH = scratchFolder();
    symlinkSync(
      spawnSync("sh", ["-c", "command -v git"], { encoding: "utf8" }).stdout.trim(),
      join(PATH, "git"),
    );
    await rejects(
      withEnv({ PATH }, () => project.read([address])),
      {
        message: "inputs: project/a.bin is a Git LFS pointer, not the file.",
        hint: /^Install git-lfs/,
      },
    );
    deepEqual(readdirSync(join(home, ".cache/dekuper/git")), []);
  });

  it("in the cache makes the client get the commit again", async () => {
    const home = newHome();
    const project = new Project({ "a.bin": "weights" });
    project.git("init", "--quiet");
    const address = commit(project);
    await project.read([address]);
    spoilCache(home, "a.bin");
    equal((await project.read([address])).files[0]?.size, "weights".length);
  });

  it("is replaced by its file if git-lfs is installed", {
    skip: unless("program:git-lfs"),
  }, async () => {
    const home = newHome();
    const project = new Project({ ".gitattributes": ATTRIBUTES, "a.bin": "x".repeat(300_000) });
    project.git("init", "--quiet");
    project.git("lfs", "install", "--local");
    const address = commit(project);
    const size = async () => (await project.read([address])).files.at(-1)?.size;
    equal(await withEnv({ GIT_LFS_SKIP_SMUDGE: "1" }, size), 300_000);
    spoilCache(home, "a.bin");
    equal(await size(), 300_000);
    project.write({ "lost.bin": POINTER });
    await rejects(project.read([commit(project)]), { code: "INPUT_MISSING", hint: /git lfs pull/ });
  });
});
