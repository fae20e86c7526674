import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { keepOutOfProject } from "../../src/node/git-ignore.ts";
import { readInputs } from "../../src/node/inputs.ts";

const TASK = parseTaskFile("template: batch\ncommand: train\ngpu: 1\nduration: 5m\ninputs: [.]\n");

for (const hasGit of [true, false])
  it(`uploads no fetched files with a project ${hasGit ? "in" : "without"} git`, async () => {
    const project = scratchFolder({ "train.py": "", "fit-22fd35b0-files/model.txt": "weights" });
    const git = (...args: string[]) => execFileSync("git", args, { cwd: project, encoding: "utf8" });
    if (hasGit) git("init", "--quiet");
    await keepOutOfProject(join(project, "fit-22fd35b0-files"));
    const { files } = await readInputs(TASK, project);
    assert.deepEqual(
      files.map(({ path }) => path),
      ["train.py"],
    );
    if (hasGit) assert.equal(git("status", "--porcelain"), "?? train.py\n");
  });

it("makes no folder for a fetch that has saved nothing", async () => {
  const project = scratchFolder();
  execFileSync("git", ["init", "--quiet", project]);
  await keepOutOfProject(join(project, "missing"));
  assert.equal(existsSync(join(project, "missing")), false);
});
