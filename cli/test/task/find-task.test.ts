import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { describe, it } from "node:test";
import { readTaskFile } from "@dekuper/client/node";
import { readInputs } from "../../../packages/client/src/node/inputs.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { findTask, type ScriptOptions } from "../../src/task/find-task.ts";
import { saveTask, saveTaskAs } from "../../src/task/generated-file.ts";

/** Does what `dekuper run` does in a folder, up to the hire. */
async function typed(here: string, line: string, flags: ScriptOptions = {}) {
  const words = line.split(" ");
  const dashes = words.indexOf("--");
  const afterDashes = dashes < 0 ? undefined : words.length - dashes - 1;
  const found = await findTask(
    words.filter((word) => word !== "--"),
    { ...flags, afterDashes },
    here,
  );
  const path = resolve(here, found.path);
  await saveTask({ ...found, path }, () => undefined);
  const file = found.file ?? (await readTaskFile(path));
  const { files } = await readInputs(file, join(path, ".."), path);
  return { ...file, path, sent: files.map((one) => one.path).sort() };
}

const REPOSITORY = { ".git/HEAD": "", "src/train.py": "", "configs/a.yaml": "" };

describe("a script", () => {
  it("gets its whole repository, and starts where it was typed", async () => {
    const root = scratchFolder(REPOSITORY);
    for (const [here, line, command] of [
      [root, "src/train.py", "python3 src/train.py"],
      [join(root, "src"), "train.py", "cd src && python3 train.py"],
      [join(root, "configs"), "../src/train.py", "cd configs && python3 ../src/train.py"],
      [scratchFolder(), join(root, "src/train.py"), "cd src && python3 train.py"],
    ] as const) {
      const task = await typed(here, line);
      assert.deepEqual([task.command, task.sent], [command, ["configs/a.yaml", "src/train.py"]]);
      assert.equal((await readTaskFile(join(root, "src/train.task.yaml"))).command, command);
    }
  });

  it("outside of a project gets only what it imports and what its arguments name", async () => {
    const folder = scratchFolder({
      "src/a.py": "import os\nfrom b import c\nimport pkg.d",
      "src/b.py": "import a, os",
      "src/pkg/d.py": "",
      "src/pkg/words.txt": "",
      "src/other.py": "",
      "data.csv": "1",
      "taxes.pdf": "",
    });
    const { sent } = await typed(folder, "src/a.py -- --data=data.csv");
    assert.deepEqual(sent, ["data.csv", "src/a.py", "src/b.py", "src/pkg/d.py", "src/pkg/words.txt"]);
  });

  it("must exist, and have GPUs that can be read", async () => {
    const folder = scratchFolder({ "a.py": "" });
    await assert.rejects(typed(folder, "none.py"), /There is no script none\.py/);
    await assert.rejects(
      typed(folder, "a.py", { gpu: "8x ?" }),
      /^DekuperError: --gpu: got "8x \?", expected/,
    );
  });
});

describe("the task file of a script", () => {
  it("keeps GPUs but no arguments, and follows the project until it is edited", async () => {
    const folder = scratchFolder({ "a.py": "from transformers import Trainer\nTrainer(model)" });
    await typed(folder, "a.py -- --epochs 1", { gpu: "1" });
    await writeFile(join(folder, "requirements.txt"), "peft\n");
    const more = await typed(folder, "a.py -- --epochs 2", { gpu: "4x L40S" });
    assert.equal(more.command, "torchrun a.py --epochs 2");
    assert.match(String(more.setup), /requirements\.txt/);
    assert.equal((await readTaskFile(more.path)).command, more.command);
    const bare = await typed(folder, "a.py");
    assert.deepEqual([bare.command, bare.resources.gpu], ["torchrun a.py", "4x L40S"]);
  });

  it("is never written again once it is edited, and flags change only the script's arguments", async () => {
    const folder = scratchFolder({ "a.py": "" });
    const { path } = await typed(folder, "a.py");
    const command = (args: string) =>
      `python3 prepare.py # for a.py\ntorchrun --nproc-per-node 1 ./a.py${args} 2>&1 | tee log\n`;
    const edited = (await readFile(path, "utf8")).replace(
      "python3 a.py",
      JSON.stringify(command(" --lr '1 2' \\\n  -v")),
    );
    await writeFile(path, edited);
    assert.equal((await typed(folder, "a.py -- --epochs 2", { gpu: "2" })).command, command(" --epochs 2"));
    assert.equal(await readFile(path, "utf8"), edited);
  });

  it("reads the paths among new arguments from where they are typed, also once it is edited", async () => {
    const root = scratchFolder({ ...REPOSITORY, ".gitignore": "data/", "data/a": "1" });
    await writeFile((await typed(root, "src/train.py")).path, "budget: 4\n", { flag: "a" });
    const task = await typed(
      join(root, "src"),
      "train.py -- -c ../configs/a.yaml --data=../data --model src",
    );
    assert.equal(
      task.command,
      "python3 src/train.py -c /input/configs/a.yaml --data=/input/data --model src",
    );
    assert.ok(task.sent.includes("data/a"), `${task.sent}`);
  });

  it("of a release counts as edited", async () => {
    const text =
      "# Settings for `dekuper run a.py`.\ncommand: [python3, a.py, '1']\nduration: 1h\nenv:\n  A: 007\n";
    const folder = scratchFolder({ "a.py": "", "a.task.yaml": text });
    const task = await typed(folder, "a.py -- --lr");
    assert.deepEqual([task.command, task.env], ["python3 a.py --lr", { A: "007" }]);
    assert.equal(await readFile(task.path, "utf8"), text);
    await writeFile(task.path, "command: make\nduration: 1h");
    await assert.rejects(typed(folder, "a.py -- --lr"), { code: "USAGE", message: /does not name a\.py/ });
  });

  for (const isEdited of [false, true])
    it(`starts a shell script as its #! line says now, ${isEdited ? "also if" : "unless"} it is edited`, async () => {
      const folder = scratchFolder({ "a.sh": "echo a" });
      const first = await typed(folder, "a.sh -- b");
      assert.deepEqual([first.command, first.template], ["sh a.sh b", "pytorch"]);
      if (isEdited) await writeFile(first.path, "budget: 4\n", { flag: "a" });
      await writeFile(join(folder, "a.sh"), "#!/usr/bin/env bash\n");
      assert.equal((await typed(folder, "a.sh -- b")).command, `"$(command -v bash || echo sh)" a.sh b`);
    });
});

describe("the words after --", () => {
  it("are a command, unless they name a script or a task file", async () => {
    const folder = scratchFolder({ job: "command: ls\nduration: 1h", tool: "#!/bin/sh", "make/a": "" });
    for (const [line, command] of [
      ["-- nvidia-smi", "nvidia-smi"],
      ["-- make all", "make all"],
      ["-- ./tool 1", "./tool 1"],
      ["-- job", "ls"],
    ] as const)
      assert.equal((await typed(folder, line)).command, command);
    await assert.rejects(typed(folder, "-- none.yaml"), { code: "TASK_FILE_MISSING" });
    await assert.rejects(typed(folder, "nvidia-smi"), { code: "TASK_FILE_MISSING" });
    await assert.rejects(typed(folder, "python a.py"), { hint: /dekuper run -- python a\.py$/ });
    await assert.rejects(typed(folder, "job 3"), { code: "USAGE" });
  });

  it("write a task file only for --save, which uploads the same from any folder", async () => {
    const root = scratchFolder(REPOSITORY);
    const { path, sent, ...file } = await typed(join(root, "src"), "-- python -m train");
    assert.deepEqual(sent, ["configs/a.yaml", "src/train.py"]);
    const saved = join(root, "configs/job.yaml");
    await saveTaskAs(saved, file, path);
    assert.partialDeepStrictEqual(await typed(root, saved), { name: "train", command: file.command, sent });
    await assert.rejects(saveTaskAs(saved, file, path), /exists already/);
  });
});
