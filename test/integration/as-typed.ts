/** Commands of a repository as people type them, on real pods. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";

const network = await TestMarket.open({ providers: 1, images: ["busybox", "torch"] });
after(() => network[Symbol.asyncDispose]());

const SMALL = "--cpu 1 --memory 1Gi --storage 1Gi --yes";
const TRAIN = `import os, sys
import torch.distributed as dist
from pkg import WIDTH
if "RANK" in os.environ:
    dist.init_process_group("gloo")
ranks = dist.get_world_size() if dist.is_initialized() else 1
print(f"trained {WIDTH} on {open(sys.argv[1]).read()} with {ranks} in {os.getcwd()}")
open("../checkpoints/last.pt", "w").write("weights")
`;

/** Makes a repository. Its `type` runs a shell line in the folder `src`. */
async function repository() {
  const folder = scratchFolder({
    ".gitignore": "data/\ncheckpoints/\n",
    "src/pkg/__init__.py": "WIDTH = 64",
    "src/pkg/train.py": TRAIN,
    "src/fit.py": "import pkg.train",
    "data/tiny.txt": "letters",
    "checkpoints/old.pt": "old",
  });
  const git = (line: string) => `${execFileSync("sh", ["-c", line], { cwd: folder })}`;
  git("git init -q && git add -A && git -c user.name=t -c user.email=t@example.org commit -qm first");
  const user = (await network.consumer()).user.with({ project: join(folder, "src") });
  const type = (line: string) => user.shell(line).output();
  const saved = (pattern: string) =>
    globSync(join(folder, "src", pattern)).map((path) => readFileSync(path, "utf8"));
  return { git, user, type, saved };
}

describe("a repository", () => {
  it("runs any command in the folder where it was typed, and stays clean", async () => {
    const { git, type, saved } = await repository();
    const said = await type(`dekuper run --gpu 2 ${SMALL} -- torchrun -m pkg.train "$PWD/../data/tiny.txt"`);
    assert.match(said, /trained 64 on letters with 2 in \/input\/src/);
    assert.deepEqual(saved("train-*/output/checkpoints/*"), ["weights"]);
    assert.equal(git("git status --porcelain"), "");
  });

  it("starts a script with torchrun on two workers, because one of its modules joins a group", async () => {
    const { type } = await repository();
    assert.match(
      await type(`dekuper run fit.py --workers 2 ${SMALL} -- ../data/tiny.txt`),
      /with 2 in \/input\/src/,
    );
  });

  it("runs a command from Python", async () => {
    const { user, saved } = await repository();
    const call =
      'dekuper.run("python", ["fit.py", "../data/tiny.txt"], cpu=1, memory="1Gi", storage="1Gi", budget=5)';
    assert.equal(
      await user.python(`import dekuper; print(${call}.fetch()["outcome"])`).output(),
      "Success\n",
    );
    assert.deepEqual(saved("fit-*/output/checkpoints/*"), ["weights"]);
  });

  it("is on the machine of `shell --gpu`, which is paid until the shell ends", async () => {
    const { user, type, saved } = await repository();
    const shell = user.startOnTerminal("shell", "--gpu", "1", ...SMALL.split(" "));
    await shell.until(/\/input\/src[#$] /);
    shell.type("cat pkg/__init__.py > note; exit 3\n");
    assert.equal(await shell.ended, 3, shell.stdout());
    assert.equal(JSON.parse(await type("dekuper show shell --json")).leases[0].state === "running", false);
    await until("the saved file", () =>
      saved("shell-*/output/src/note").find((text) => text === "WIDTH = 64"),
    );
  });

  it("gives a command in a running task what the setup has exported", async () => {
    const { type } = await repository();
    const task =
      "template: batch\\nsetup: export TOOL=ready\\ncommand: touch /tmp/up; sleep 600\\nduration: 10m";
    await type(`printf '${task}' > hold.yaml && dekuper run hold.yaml --detach --yes`);
    await type("dekuper shell hold -- sh -c 'until [ -e /tmp/up ]; do sleep 0.2; done'");
    assert.equal(await type("dekuper shell hold -- sh -c 'echo $TOOL'"), "ready\n");
    await type("dekuper stop hold --now");
  });
});
