import { deepEqual, equal, match, ok, rejects } from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, it } from "node:test";
import { parseTaskFile, staysInside } from "@dekuper/protocol";
import { scratchFolder, writeFiles } from "../../../protocol/test/scratch.ts";
import { newSpendingKey } from "../../src/model/keys.ts";
import type { FoundInputs } from "../../src/node/inputs.ts";
import { prepareTask } from "../../src/task/task.ts";
import { aNetwork } from "../builders.ts";
import { newHome, Project, pathsOf } from "../project-folder.ts";

process.umask(0o022);
newHome();

const prepare = (inputs: FoundInputs) =>
  prepareTask({
    file: parseTaskFile("name: a\ntemplate: batch\ncommand: ls\nresources: { duration: 1m }\n"),
    ...{ network: aNetwork(), token: { symbol: "USDC", decimals: 6 }, key: newSpendingKey(), inputs },
  });

/** Writes the inputs into a new folder, as a worker does, and returns what a shell command prints there. */
async function run(found: FoundInputs, command: string): Promise<string> {
  await prepare(found);
  const folder = scratchFolder();
  for (const file of found.files) writeFiles(folder, { [file.path]: await file.read(0, file.size) });
  for (const { path } of found.folders ?? []) mkdirSync(join(folder, path), { recursive: true });
  for (const { path, target } of found.links ?? []) {
    ok(staysInside(path, target), `${path} leads to ${target}`);
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    symlinkSync(target, join(folder, path));
  }
  return execFileSync("sh", ["-ec", command], { cwd: folder, encoding: "utf8" }).trim();
}

/** Each path at which a task can read a file, with the file's text. */
async function seen(found: FoundInputs): Promise<Record<string, string>> {
  const lines = await run(found, "find -L . -type f -exec grep -H '' {} +");
  return Object.fromEntries(lines.split("\n").map((line) => line.slice("./".length).split(":")));
}

describe("a named input", () => {
  it("is at its own path and at its last name, and is sent once", async () => {
    const found = await new Project(["data/text/train.bin", "sets/more/deep/val.bin"]).read([
      "data/text/train.bin",
      "sets/more",
    ]);
    deepEqual(pathsOf(found), ["data/text/train.bin", "sets/more/deep/val.bin"]);
    deepEqual(await seen(found), {
      "data/text/train.bin": "data/text/train.bin",
      "train.bin": "data/text/train.bin",
      "sets/more/deep/val.bin": "sets/more/deep/val.bin",
      "more/deep/val.bin": "sets/more/deep/val.bin",
    });
  });

  it("keeps a new file at the place where a script writes it", async () => {
    const found = await new Project(["data/text/a"]).read(["data/text"]);
    const script = "echo > text/one; echo > data/text/two; find . -type f | sort";
    equal(await run(found, script), "./data/text/a\n./data/text/two\n./text/one");
  });

  it("has its files at its last name if the command or its script uses only that", async () => {
    const project = new Project(["src/train.py", "code/gpt/model.py", "docs/notes.txt"]);
    project.write({ "run.sh": 'echo more >> "$PWD/notes.txt"' });
    const inputs = ["run.sh", "src/train.py", "code/gpt", "docs/notes.txt"];
    const paths = async (command: string) => pathsOf(await project.read(inputs, { command }));
    deepEqual(await paths("python3 /input/train.py"), [
      "code/gpt/model.py",
      "docs/notes.txt",
      "run.sh",
      "train.py",
    ]);
    deepEqual(await paths("python3 -m gpt.model"), [
      "docs/notes.txt",
      "gpt/model.py",
      "run.sh",
      "src/train.py",
    ]);
    deepEqual(await paths("sh run.sh"), ["code/gpt/model.py", "notes.txt", "run.sh", "src/train.py"]);
    deepEqual(await paths("diff train.py src/train.py"), [
      "code/gpt/model.py",
      "docs/notes.txt",
      "run.sh",
      "src/train.py",
    ]);
    equal(
      (await seen(await project.read(inputs, { command: "ls gpt" })))["code/gpt/model.py"],
      "code/gpt/model.py",
    );
  });

  it("leaves its own path free if the command copies it there", async () => {
    const command = "mkdir data && cp train.bin data/ && cat data/train.bin";
    equal(
      await run(await new Project(["data/train.bin"]).read(["data/train.bin"], { command }), command),
      "data/train.bin",
    );
  });

  it("has no last name that another input has too", async () => {
    const project = new Project(["a/config.json", "b/config.json", "x.bin", "data/x.bin", "c/only"]);
    deepEqual(await seen(await project.read(["a/config.json", "b/config.json", "c/only"])), {
      "a/config.json": "a/config.json",
      "b/config.json": "b/config.json",
      "c/only": "c/only",
      only: "c/only",
    });
    equal((await seen(await project.read([".", "data/x.bin"])))["x.bin"], "x.bin");
    deepEqual(await seen(await project.read(["data/x.bin", "hf://org/x.bin@v1"])), {
      "data/x.bin": "data/x.bin",
    });
  });

  it("shares its last name with a folder whose files differ", async () => {
    const found = await new Project(["a/data/1", "b/data/2"]).read(["a/data", "b/data"]);
    equal(await run(found, "ls data"), "1\n2");
  });

  it("gives way at its own path to what a task finds there under a last name, and the plan says so", async () => {
    const project = new Project(["data/x", "other/data/x"]);
    const found = await project.read(["data/x", "other/data"]);
    deepEqual(await seen(found), { x: "data/x", "data/x": "other/data/x", "other/data/x": "other/data/x" });
    match(found.warnings?.[0]?.message ?? "", /^data\/x arrives only as \.\/x/);
    deepEqual(await seen(await project.read(["data/x", "s3://bucket/data"])), { x: "data/x" });
  });

  it("is refused if it collides and has no other place", async () => {
    const project = new Project(["a/x", "b/x", "exp/task.yaml"]);
    await rejects(prepare(await project.read(["../a/x", "../b/x"], { at: "exp" })), /x twice/);
    await rejects(
      prepare(await project.read(["a", { from: "b/x", to: "a" }])),
      /a as a file and as a folder/,
    );
  });

  it("has only its last name if it lies outside, and only `to` if that is given", async () => {
    const project = new Project(["src/a", "exp/data/b", "exp/data/c"]);
    const inputs = ["../src", join(project.folder, "exp/data/b"), { from: "data/c", to: "d" }];
    deepEqual(await seen(await project.read(inputs, { at: "exp" })), {
      "src/a": "src/a",
      "data/b": "exp/data/b",
      b: "exp/data/b",
      d: "exp/data/c",
    });
  });

  it("may be a match of a pattern, or lie in another input", async () => {
    const project = new Project(["p/__init__.py", "p/q/__init__.py", "p/q/m.py"]);
    const all = ["p/__init__.py", "p/q/__init__.py", "p/q/m.py"];
    deepEqual(Object.keys(await seen(await project.read(["**/*.py"]))).sort(), ["m.py", ...all]);
    const nested = await project.read(["p", "p/q", "p/q/m.py", "p/q"]);
    deepEqual(pathsOf(nested), all);
    equal(await run(nested, "cat m.py q/m.py"), "p/q/m.pyp/q/m.py");
  });

  it("is found through a link that the project sends", async () => {
    const project = new Project({ ".gitignore": "*.bin\n", "v2/x.bin": "x" });
    project.link("latest", "v2");
    const found = await project.read([".", "latest/x.bin"]);
    equal(await run(found, "cat latest/x.bin v2/x.bin x.bin"), "xxx");
    deepEqual(found.leftOut, []);
    equal(await run(await project.read([".", "latest"]), "cat latest/x.bin"), "x");
  });
});

describe("what git ignores", () => {
  const project = new Project([
    "data/a/x.bin",
    "data/a/y.bin",
    "data/b/z.bin",
    "src/m.py",
    "src/m.bin",
    "src/__pycache__/m.pyc",
  ]);
  project.write({ ".gitignore": "data/\n*.bin\n__pycache__/\n", "data/b/.gitignore": "*\n" });
  project.git("init", "--quiet");

  it("is uploaded in a named folder only if git keeps no other files there", async () => {
    const data = await project.read(["data"]);
    deepEqual(pathsOf(data), ["data/a/x.bin", "data/a/y.bin", "data/b/.gitignore", "data/b/z.bin"]);
    deepEqual(data.warnings, []);
    const code = await project.read(["../src"], { at: "data" });
    deepEqual([pathsOf(code), code.leftOut], [["src/m.py"], ["src/__pycache__", "src/m.bin"]]);
    match(code.warnings?.[0]?.message ?? "", /git ignores src\/m\.bin\./);
  });

  it("stays in `.` and its parents, however they are written", async () => {
    for (const from of [".", "./", "../src", join(project.folder, "src"), { from: ".", to: "." }])
      deepEqual(pathsOf(await project.read([from], { at: "src" })), ["m.py"]);
    deepEqual(pathsOf(await project.read([".."], { at: "src" })), ["project/.gitignore", "project/src/m.py"]);
  });

  it("may be a link to a disk, of which the task file names a part", async () => {
    const linked = new Project({ ".gitignore": "data\n" });
    linked.link("data", scratchFolder({ "train/a": "a", "test/b": "b" }));
    const part = await linked.read([".", "data/train"]);
    deepEqual([pathsOf(part), part.leftOut], [[".gitignore", "data/train/a"], ["data/test"]]);
    deepEqual((await linked.read([".", "data"])).leftOut, []);
  });

  it("is not listed as staying here if another input sends it", async () => {
    const { leftOut } = await project.read([".", "data/a/x.bin", { from: "src/m.bin", to: "other" }]);
    deepEqual(leftOut, [".git", "data/a/y.bin", "data/b", "src/__pycache__"]);
  });
});
