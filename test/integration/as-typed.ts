/** Commands of a repository as people type them. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import type { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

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
async function repository(network: TestMarket) {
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

export function testTypedCommands(network: TestMarket): void {
  it("any command runs in the folder where it was typed, and the repository stays clean", async () => {
    const { git, type, saved } = await repository(network);
    const said = await type(`dekuper run --gpu 2 ${SMALL} -- torchrun -m pkg.train "$PWD/../data/tiny.txt"`);
    assert.match(said, /trained 64 on letters with 2 in \/input\/src/);
    assert.deepEqual(saved("train-*/output/checkpoints/*"), ["weights"]);
    assert.equal(git("git status --porcelain"), "");
  });

  it("a script starts with torchrun on two workers, because one of its modules joins a group", async () => {
    const { type } = await repository(network);
    assert.match(
      await type(`dekuper run fit.py --workers 2 ${SMALL} -- ../data/tiny.txt`),
      /with 2 in \/input\/src/,
    );
  });

  it("a repository's command runs from Python", async () => {
    const { user, saved } = await repository(network);
    const call =
      'dekuper.run("python", ["fit.py", "../data/tiny.txt"], cpu=1, memory="1Gi", storage="1Gi", budget=5)';
    assert.equal(
      await user.python(`import dekuper; print(${call}.fetch()["outcome"])`).output(),
      "Success\n",
    );
    assert.deepEqual(saved("fit-*/output/checkpoints/*"), ["weights"]);
  });

  it("a repository is on the machine of `shell --gpu`, which is paid until the shell ends", async () => {
    const { user, saved } = await repository(network);
    const shell = user.startOnTerminal("shell", "--gpu", "1", ...SMALL.split(" "));
    await shell.until(/\/input\/src[#$] /);
    shell.type("cat pkg/__init__.py > note; exit 3\n");
    assert.equal(await shell.ended, 3, shell.stdout());
    const { leases } = await user.json<{ leases: { state: string }[] }>("show", "shell");
    assert.notEqual((leases[0] ?? assert.fail()).state, "running");
    await until("the saved file", () =>
      saved("shell-*/output/src/note").find((text) => text === "WIDTH = 64"),
    );
  });

  it("a command in a running task gets what the setup has exported", async () => {
    const { user } = await repository(network);
    const file = user.task("hold", `echo begun; ${HOLD}`, { setup: "export TOOL=ready" });
    await user.run("run", file, "--detach");
    await user.untilLogged("hold", /begun/);
    assert.equal(await user.run("shell", "hold", "--", "sh", "-c", "echo $TOOL"), "ready\n");
    await user.run("stop", "hold", "--now");
  });
}
