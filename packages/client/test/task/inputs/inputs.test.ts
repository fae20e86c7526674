import { deepEqual, equal, rejects } from "node:assert/strict";
import { chmod, mkdir, rm, symlink, utimes } from "node:fs/promises";
import { dirname, join } from "node:path";
import { afterEach, describe, it } from "node:test";
import { loadTask } from "@dekuper/client/node";
import { parseTaskFile } from "@dekuper/protocol";
import { scratchFolder, writeFiles } from "../../../../protocol/test/scratch.ts";
import { newSpendingKey } from "../../../src/model/keys.ts";
import { readInputs } from "../../../src/node/inputs.ts";
import { aNetwork } from "../../builders.ts";

describe("the inputs of a task", () => {
  process.umask(0o022); // folders with other modes than 755 are sent as such
  const folder = join(scratchFolder(), "project");
  afterEach(() => rm(folder, { recursive: true, force: true }));

  const write = (files: Readonly<Record<string, string>>) => writeFiles(folder, files);
  const link = async (path: string, target: string) => {
    await mkdir(dirname(join(folder, path)), { recursive: true });
    await symlink(target, join(folder, path));
  };
  const read = (inputs: string, command = "ls") =>
    readInputs(
      parseTaskFile(`command: ${command}\nresources: { duration: 1m }\ninputs: ${inputs}\n`),
      folder,
      join(folder, "task.yaml"),
    );
  const paths = async (inputs: string) => (await read(inputs)).files.map(({ path }) => path);

  it("keep the names of files and folders, unless `to` gives another", async () => {
    write({ "train.py": "", "data/b": "", "data/deep/a": "" });
    deepEqual(await paths("[train.py, data/]"), ["train.py", "data/b", "data/deep/a"]);
    deepEqual(await paths("[{ from: ./data/deep, to: set }]"), ["set/a"]);
    deepEqual(await paths("[{ from: data/b, to: x/y }]"), ["x/y"]);
    deepEqual(await paths("[{ from: data/b, to: /input }]"), ["b"]);
    deepEqual(await paths("."), ["data/b", "data/deep/a", "train.py"]);
    deepEqual(await paths('["data/*", "*.py"]'), ["train.py", "data/b", "data/deep/a"]);
  });

  it("keep modes, dates, links and empty folders", async () => {
    write({ "data/b": "bb" });
    await mkdir(join(folder, "data/none"));
    await link("data/link", "b");
    await chmod(join(folder, "data/b"), 0o755);
    await chmod(join(folder, "data"), 0o700);
    await utimes(join(folder, "data/b"), 5, 5);
    const { files, links, folders } = await read("data");
    deepEqual([files[0]?.path, files[0]?.mode, files[0]?.mtime], ["data/b", 0o755, 5_000]);
    deepEqual(links, [{ path: "data/link", target: "b" }]);
    deepEqual(folders, [
      { path: "data/none", mode: 0o755 },
      { path: "data", mode: 0o700 },
    ]);
    await link("named", "data/b");
    deepEqual(await paths("named"), ["named"]);
  });

  it("leave out ignored files, secrets, version control data and virtual environments", async () => {
    write({
      ".gitignore": "data/\n*.pt\n__pycache__/\n",
      ".dekuperignore": "!data/\nnotes.md\n",
      ".env": "KEY=secret",
      ".env.local": "KEY=secret",
      ".git/config": "",
      "own-python/pyvenv.cfg": "",
      "own-python/lib/big.so": "",
      "earlier-run/.dekuper/state.json": "",
      "results/one/.dekuper/state.json": "",
      "results/two/.dekuper/state.json": "",
      "__pycache__/a.pyc": "",
      "data/a.csv": "",
      "data/.gitignore": "*.tmp\n",
      "data/b.tmp": "",
      "models/.gitignore": "!keep.pt\n",
      "models/keep.pt": "",
      "models/drop.pt": "",
      "notes.md": "",
      "task.yaml": "",
      "train.py": "",
    });
    const { files, folders, leftOut } = await read(".");
    deepEqual(folders, []);
    deepEqual(
      files.map(({ path }) => path),
      [
        ".dekuperignore",
        ".gitignore",
        "data/.gitignore",
        "data/a.csv",
        "models/.gitignore",
        "models/keep.pt",
        "train.py",
      ],
    );
    deepEqual(leftOut, [
      ...[".env", ".env.local", ".git", "__pycache__", "data/b.tmp", "earlier-run"],
      ...["models/drop.pt", "notes.md", "own-python", "results", "task.yaml"],
    ]);
  });

  it("contain an ignored file if the task file names it", async () => {
    write({ ".gitignore": "data/\n", "data/a.pt": "", ".env": "A=1", "train.py": "" });
    deepEqual(await paths("[data, .env]"), ["data/a.pt", ".env"]);
    const { files, leftOut } = await read("[., data]");
    deepEqual([files.map(({ path }) => path), leftOut], [[".gitignore", "train.py", "data/a.pt"], [".env"]]);
    deepEqual(await paths("[., train.py]"), [".gitignore", "train.py"]);
  });

  it("follow .dekuperignore in a folder that the task file names, unless it names all of it", async () => {
    write({
      ".dekuperignore": "*.pem\nsrc/raw/\ndata/*\n",
      "src/k.pem": "",
      "src/raw/a": "",
      "src/a": "",
      "data/b": "",
    });
    deepEqual(await paths("[src, data]"), ["src/a", "data/b"]);
  });

  it("contain no secret that a rule lets in, or that a link leads to", async () => {
    write({
      "code/.gitignore": "*\n!*.*\n!*/\n",
      "code/.env": "",
      "home/.ssh/id": "",
      "home/.config/dekuper/key": "",
    });
    for (const [name, target] of Object.entries({ a: ".ssh", b: ".ssh/id", c: ".config" }))
      await link(`code/${name}.link`, join(folder, "home", target));
    const { files, leftOut } = await read("code");
    deepEqual(
      files.map(({ path }) => path),
      ["code/.gitignore"],
    );
    deepEqual(leftOut, ["code/.env", "code/a.link", "code/b.link", "code/c.link/dekuper"]);
    write({ "huggingface/token": "", "huggingface/tokenizer.json": "" });
    deepEqual(await paths("[huggingface, home/.ssh]"), ["huggingface/tokenizer.json", "home/.ssh/id"]);
  });

  it("contain the files behind links that lead outside, such as those of a model cache", async () => {
    write({ "cache/blobs/f00d": "{}", "cache/blobs/beef/part": "1" });
    await link("cache/snapshots/abc/config.json", "../../blobs/f00d");
    await link("cache/snapshots/abc/parts", join(folder, "cache/blobs/beef"));
    const { files, links } = await read("[{ from: cache/snapshots/abc, to: a/b/c }]");
    deepEqual(
      files.map(({ path, size }) => [path, size]),
      [
        ["a/b/c/config.json", 2],
        ["a/b/c/parts/part", 1],
      ],
    );
    deepEqual(links, []);
    deepEqual((await read("cache")).links, [
      { path: "cache/snapshots/abc/config.json", target: "../../blobs/f00d" },
    ]);
  });

  it("are refused with a link that leads nowhere or back to itself", async () => {
    write({ "data/a": "" });
    await link("data/gone", "/nowhere/else");
    await rejects(read("data"), {
      code: "PATH_INVALID",
      message: /gone is a link to .*, which does not exist/,
    });
    await rm(join(folder, "data/gone"));
    await link("data/back", folder);
    await rejects(read("data"), { code: "PATH_INVALID", message: /back is a link to .*, which holds it/ });
  });

  it("are executable if they are scripts", async () => {
    write({ "run.sh": "#!/bin/sh\n", "train.py": "#!/usr/bin/env python3\n", "data.csv": "a,b\n" });
    const modes = async (command: string) =>
      Object.fromEntries((await read(".", command)).files.map(({ path, mode }) => [path, mode & 0o111]));
    deepEqual(await modes("/input/train.py --lr 1"), { "data.csv": 0, "run.sh": 0o111, "train.py": 0o111 });
  });

  it("are refused if the command is a script with Windows line ends", async () => {
    write({ "run.sh": "#!/bin/sh\r\necho hi\r\n" });
    await rejects(read("run.sh", "/input/run.sh"), /run\.sh has Windows line ends/);
    equal((await read("run.sh", "cat /input/other")).files.length, 1);
  });

  it("are named if they are missing, with the task file's line", async () => {
    const path = join(folder, "task.yaml");
    const token = { symbol: "USDC", decimals: 6 };
    const load = () => loadTask({ path, network: aNetwork(), token, key: newSpendingKey() });
    await rejects(load(), { code: "TASK_FILE_MISSING" });
    const task = "template: batch\ncommand: ls\nresources: { duration: 1m }\n";
    write({ "Train.py": "print()", "task.yaml": `${task}inputs: Train.py\n` });
    const { inputs, spec } = await load();
    equal(inputs?.contents.length, 1);
    equal(spec.name, "project");
    write({ "task.yaml": `${task}inputs: train.py\n` });
    await rejects(load(), {
      message: /^task\.yaml:4: inputs: train\.py does not exist/,
      hint: "There is Train.py: upper and lower case differ.",
    });
    write({ "task.yaml": `${task}budget: 4 ETH\n` });
    await rejects(load(), /^DekuperError: task\.yaml:4: budget: got 4 ETH, expected an amount in USDC/);
  });
});
