import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import { readTaskFile } from "@dekuper/client/node";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { findTask, saveTask } from "../src/consumer/script.ts";

const folderWith = (...names: string[]) => scratchFolder(Object.fromEntries(names.map((name) => [name, ""])));
const ignore = () => undefined;

describe("the task file of a script", () => {
  it("is written beside it, with all that a run needs", async () => {
    const folder = folderWith("train it.py");
    const found = await findTask([join(folder, "train it.py"), "--lr", "3e-4"], { gpu: "8x H100" });
    await saveTask(found, ignore);
    const file = await readTaskFile(join(folder, "train it.task.yaml"));
    assert.deepEqual(file, found.file);
    assert.equal(file.name, "train-it");
    assert.equal(file.template, "pytorch");
    assert.equal(file.command, "python3 'train it.py' --lr 3e-4");
    assert.deepEqual(file.inputs, [{ from: "train it.py" }]);
    assert.equal(file.resources.gpu, "8x H100");
  });

  it("sends the modules that the script imports", async () => {
    const folder = scratchFolder({
      "a.py": "import os\nfrom b import c",
      "b.py": "import a, os",
      "d.py": "",
    });
    assert.deepEqual((await findTask([join(folder, "a.py")], {})).file?.inputs, [
      { from: "a.py" },
      { from: "b.py" },
    ]);
  });

  it("sends the whole folder of a project", async () => {
    const folder = folderWith("train.py", "model.py", "requirements.txt");
    const { file } = await findTask([join(folder, "train.py")], {});
    assert.deepEqual(file?.inputs, [{ from: "." }]);
  });

  it("keeps what people changed, but for what the command line says", async () => {
    const folder = folderWith("a.sh");
    const script = join(folder, "a.sh");
    const path = join(folder, "a.task.yaml");
    await saveTask(await findTask([script], { gpu: "H100" }), ignore);
    const changed = `${(await readFile(path, "utf8")).replace("1h", "6h # it is slow")}budget: 40\n`;
    await writeFile(path, changed);
    assert.deepEqual(await findTask([script], {}), { path });
    assert.deepEqual(await findTask([script], { gpu: "H100" }), { path });
    const { text } = await findTask([script], { gpu: "L40S" });
    assert.equal(text, changed.replace("H100", "L40S"));
  });

  it("starts a shell script as its #! line says, also after that line has changed", async () => {
    const script = join(folderWith("a.sh"), "a.sh");
    const commandFor = async (text: string, ...args: string[]) => {
      await writeFile(script, text);
      const found = await findTask([script, ...args], {});
      await saveTask(found, ignore);
      return (await readTaskFile(found.path)).command;
    };
    assert.equal(await commandFor("echo a", "b c"), "sh a.sh 'b c'");
    assert.equal(await commandFor("#!/usr/bin/env bash\n"), `"$(command -v bash || echo sh)" a.sh 'b c'`);
    assert.equal(await commandFor("#!/bin/sh -e\n"), `"$(command -v /bin/sh || echo sh)" -e a.sh 'b c'`);
    assert.equal(await commandFor("#!/bin/sh\n"), "sh a.sh 'b c'");
  });

  it("changes no other value when the command line sets one", async () => {
    const found = (env: string, ...args: string[]) => {
      const folder = scratchFolder({ "a.py": "", "a.task.yaml": `duration: 1h\nenv:\n  ${env}\n` });
      return findTask([join(folder, "a.py"), ...args], {});
    };
    assert.deepEqual((await found("A: 007\n  B:", "--lr")).file?.env, { A: "007", B: null });
    assert.equal((await found("A: b: c")).text, undefined);
    await assert.rejects(found("A: b: c", "--lr"), { code: "USAGE", hint: /command: "python3 a.py --lr"/ });
  });

  it("is not made of a GPU that nobody can read", async () => {
    const folder = folderWith("a.py");
    await assert.rejects(
      findTask([join(folder, "a.py")], { gpu: "8x ?" }),
      /^DekuperError: Got "8x \?", expected GPUs such as/,
    );
  });

  it("is no place for options where a task file was named, and needs a script", async () => {
    assert.deepEqual(await findTask(["task.yaml"], {}), { path: "task.yaml" });
    await assert.rejects(findTask(["task.yaml"], { gpu: "H100" }), { code: "USAGE" });
    await assert.rejects(findTask(["task.yaml", "3"], {}), { code: "USAGE" });
    await assert.rejects(findTask(["none.py"], {}), /There is no script none\.py/);
  });
});
