import { deepEqual, equal, ok } from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { before, describe, it } from "node:test";
import { parseTaskFile, type SourceFolder } from "@dekuper/protocol";
import { zeroHash } from "viem";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { folderSink } from "../../../src/node/folder-sink.ts";
import { resultFiles } from "../../../src/node/result-files.ts";
import { requireDistinctPaths } from "../../../src/task/checks.ts";
import { MAX_EMPTY_FOLDERS } from "../../../src/task/inputs/empty-folders.ts";
import { choosePicked } from "../../../src/task/inputs/picked-folder.ts";
import { layOutPicked } from "../../../src/task/picked-inputs.ts";
import { newHome, Project, pathsOf } from "../../project-folder.ts";

const foldersOf = ({ folders = [] }: SourceFolder): string[] => folders.map(({ path }) => path).sort();

const FILES = {
  ".gitignore":
    "out/\ndata/\nenv/\nwandb/\n*.egg-info\n__pycache__/\n.venv\nnode_modules\n.ssh\nprivate/\nsaves/*\n!.gitkeep",
  ".dekuperignore": "private/",
  ...Object.fromEntries(
    [
      ...[
        "train.py",
        "out/plots/a.png",
        "out/checkpoint-500/a",
        "out/2026-01-31/a",
        "out/a/b/c/d",
        "data/a.bin",
      ],
      ...[
        "env/pyvenv.cfg",
        "wandb/a",
        "a.egg-info/a",
        "__pycache__/a",
        ".venv/a",
        "node_modules/a",
        ".ssh/a",
      ],
      ...["private/a", "saves/.gitkeep", "saves/step_7/a", "saves/best/a"],
    ].map((path) => [path, ""]),
  ),
};
const EXPECTED = ["data", "out", "out/a", "out/a/b", "out/plots", "saves/best"];

before(() => void newHome());

describe("folders that git ignores", () => {
  it("arrive empty, except those of tools, of single runs and of .dekuperignore", async () => {
    const project = new Project(FILES);
    deepEqual(foldersOf(await project.read(["."])), EXPECTED);
    project.git("init");
    const found = await project.read(["."]);
    deepEqual(foldersOf(found), EXPECTED);
    deepEqual(pathsOf(found), [".dekuperignore", ".gitignore", "saves/.gitkeep", "train.py"]);
    ok(found.leftOut.includes("out"));
  });

  it("are the same among picked files", async () => {
    const picked = Object.entries(FILES).map(([path, text]) => ({ path, blob: new Blob([text]) }));
    const { kept, folders } = await choosePicked(picked, true);
    const file = parseTaskFile("{ name: a, command: 'true', inputs: [.], resources: { duration: 1m } }");
    const layout = await layOutPicked(file, [...kept, ...folders], []);
    deepEqual([foldersOf(layout), layout.files.length], [EXPECTED, 4]);
  });

  it("give way to other inputs", async () => {
    const project = new Project(FILES);
    const found = await project.read([
      ".",
      { from: "train.py", to: "out" },
      { from: "hf://a/b", to: "data" },
    ]);
    requireDistinctPaths(found);
    deepEqual(foldersOf(found), ["saves/best"]);
  });

  it("may be links to another disk", async () => {
    const project = new Project({ ".gitignore": "saves\nbroken\nfile" });
    project.link("saves", scratchFolder({ "a/b": "" }));
    project.link("broken", "/nowhere/at/all");
    project.link("file", ".gitignore");
    deepEqual(foldersOf(await project.read(["."])), ["saves"]);
  });

  it("are bounded in a huge tree", async () => {
    const project = new Project({ ".gitignore": "classes/\ntree/" });
    const names = Array.from({ length: 33 }, (_, at) => `n${at}`);
    for (const name of names) mkdirSync(join(project.folder, "classes", name), { recursive: true });
    for (const one of names.slice(1))
      for (const other of names.slice(1))
        mkdirSync(join(project.folder, "tree", one, other), { recursive: true });
    const folders = foldersOf(await project.read(["."]));
    deepEqual([folders.length, ...folders.slice(0, 2)], [MAX_EMPTY_FOLDERS, "classes", "tree"]);
  });
});

describe("a result in a repository", () => {
  async function deliver(folder: string): Promise<void> {
    const sink = await folderSink(folder);
    await sink.begin(zeroHash);
    for (const path of ["log", "logs/worker-1", "output/model.pt", "private/home/token", "receipt.json"])
      await (await sink.file({ path, content: zeroHash, size: 0, mode: 0o644, mtime: 0 } as never)).close();
    await sink.commit();
  }

  it("hides private files in a folder that an earlier release began", async () => {
    const project = new Project(["train.py"]);
    project.git("init");
    const folder = join(project.folder, "result");
    await deliver(folder);
    const rules = join(folder, ".gitignore");
    writeFileSync(rules, readFileSync(rules, "utf8").replace(/\/snapshot.*/s, ""));
    await deliver(folder);
    equal(project.git("status", "--porcelain", "result"), "");
  });

  it("stays out of `git status`, the next upload and its copies, but hides no file of the user", async () => {
    const project = new Project(["train.py"]);
    project.git("init");
    project.git("add", ".");
    project.git("commit", "-m", "first");
    mkdirSync(join(project.folder, "mine"));
    for (const to of ["train-1234abcd", "train-sweep/train-1", "mine"])
      await deliver(join(project.folder, to));
    equal(project.git("status", "--porcelain"), "");
    const found = await project.read(["."]);
    deepEqual([pathsOf(found), foldersOf(found)], [["train.py"], []]);
    equal((await resultFiles(join(project.folder, "mine"))).length, 4);
    project.write(["mine/notes.md"]);
    equal(project.git("status", "--porcelain", "--untracked-files"), "?? mine/notes.md\n");
  });

  it("leaves nothing after a failed download, and can be fetched again after a killed one", async () => {
    const project = new Project();
    project.git("init");
    const to = join(project.folder, "got");
    const sink = await folderSink(to);
    await sink.begin(zeroHash);
    await sink.abort();
    deepEqual(readdirSync(project.folder), [".git"]);
    await sink.begin(zeroHash);
    await deliver(to);
    equal(project.git("status", "--porcelain"), "");
  });
});
