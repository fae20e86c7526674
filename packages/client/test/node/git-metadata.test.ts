import { deepEqual, doesNotMatch, equal, match, notEqual, ok, throws } from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, rmSync, utimesSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { type Digest, FolderTree, openIndex, openRoot, type SourceFolder } from "@dekuper/protocol";
import { zeroHash } from "viem";
import { scratchFolder, writeFiles } from "../../../protocol/test/scratch.ts";
import { newSpendingKey, taskKeyOf } from "../../src/model/keys.ts";
import { copyInputs, readInputsCopy } from "../../src/node/inputs-copy.ts";
import { newHome, Project, pathsOf } from "../project-folder.ts";

newHome();
const key = taskKeyOf(newSpendingKey(), zeroHash);

function commit(project: Project, message = "Tune the rate"): Project {
  project.git("add", "--all");
  project.git("commit", "--allow-empty", "--message", message);
  return project;
}

function repository(files: Record<string, string> = {}, ...options: string[]): Project {
  const project = new Project({ "train.py": "old-secret", "src/é.py": "1", "src.txt": "", ...files });
  project.git("init", "--initial-branch=work/one", ...options);
  return commit(commit(project, "First"));
}

/** Encrypts the inputs, and unpacks them into a new folder. */
async function podOf(inputs: Promise<SourceFolder>): Promise<Project> {
  const { root, parts } = await new FolderTree(key, await inputs).sealed();
  const read = async (name: Digest): Promise<Uint8Array> =>
    parts.find((part) => part.name === name)?.seal() ?? new Uint8Array();
  const index = await openIndex(key, await openRoot(key, root, read), read);
  const chunks = await Promise.all(index.parts.map(async (name) => key.open(await read(name))));
  const pod = new Project();
  for (const { path } of index.folders) mkdirSync(join(pod.folder, path), { recursive: true });
  for (const file of index.files) {
    const pieces = file.parts.flatMap(([part, at, length]) => chunks[part]?.subarray(at, at + length) ?? []);
    writeFiles(pod.folder, { [file.path]: Buffer.concat(pieces) });
  }
  return pod;
}

const QUESTIONS = [
  "rev-parse HEAD",
  "rev-parse --short HEAD",
  "rev-parse --abbrev-ref HEAD",
  "log -1",
  "show -s --format=%H,%ct",
  "describe --always --dirty",
  "tag --points-at HEAD",
  "diff --name-status HEAD",
  "status --short",
];
const answersOf = (project: Project, at = "."): string[] =>
  QUESTIONS.map((question) => project.git("-C", at, ...question.split(" ")));

describe("git in a pod", () => {
  for (const [state, commands] of Object.entries({
    "on a branch": [],
    "with a detached HEAD": ["checkout --detach"],
    "with packed refs, tags and long abbreviations": [
      "tag -a v1 -m one",
      "tag light",
      "config core.abbrev 11",
      "gc",
    ],
  }))
    it(`answers as on the user's machine ${state}`, async () => {
      const project = repository();
      for (const command of commands) project.git(...command.split(" "));
      const pod = await podOf(project.read(["."]));
      deepEqual(answersOf(pod), answersOf(project));
      deepEqual([pod.git("diff"), pod.git("rev-list", "--count", "HEAD")], ["", "1\n"]);
      pod.git("reset", "--hard");
      equal(readFileSync(join(pod.folder, "train.py"), "utf8"), "old-secret");
    });

  it("answers for a worktree, a subfolder and a repository with SHA-256", async () => {
    const project = repository({}, "--object-format=sha256");
    project.git("worktree", "add", "../tree");
    for (const at of ["../tree", "src"])
      deepEqual(answersOf(await podOf(project.read(["."], { at }))), answersOf(project, at));
  });

  it("knows a submodule's own commit, and can update submodules and clone", async () => {
    const [project, library] = [repository(), repository({ more: "1" })];
    project.git("submodule", "add", library.folder, "library");
    const pod = await podOf(commit(project).read(["."]));
    pod.git("submodule", "update", "--init", "--recursive");
    for (const at of [".", "library"]) deepEqual(answersOf(pod, at), answersOf(project, at));
    pod.git("clone", library.folder, "clone");
  });

  it("reports edited, deleted and new files, but not excluded ones", async () => {
    const project = repository({ ".env": "A=1" });
    project.write({ "train.py": "new\n", "notes.md": "1" });
    rmSync(join(project.folder, "src/é.py"));
    const pod = await podOf(project.read(["."]));
    deepEqual(answersOf(pod), answersOf(project));
    match(pod.git("diff", "train.py"), /^-\(Dekuper did not upload.*\n\+new$/m);
  });

  it("refuses to replace an edited file with the placeholder", async () => {
    const project = repository();
    project.write({ "train.py": "new\n" });
    const pod = await podOf(project.read(["."]));
    for (const command of ["checkout train.py", "restore .", "reset --hard"])
      throws(() => pod.git(...command.split(" ")), /index\.lock/);
    match(pod.git("diff", "train.py"), /^\+new$/m);
  });

  it("gets no remote, no old content and nothing about excluded files", async () => {
    const project = repository({ ".env": "A=secret", "data/secret.csv": "1", ".dekuperignore": "data" });
    project.git("remote", "add", "origin", "https://me:secret@git.invalid/code");
    commit(project, "Merge branch 'a' of git.invalid:secret\n\nSee https://git.invalid/secret");
    project.git("tag", "-a", "v1", "-m", "secret");
    project.write({ "train.py": "new" });
    const inputs = project.read(["."]);
    const pod = await podOf(inputs);
    const raw = (await inputs).metadata?.files.map(({ data }) => Buffer.from(data.slice(2), "hex"));
    doesNotMatch(`${raw}${pod.git("cat-file", "--batch-all-objects", "--batch")}`, /secret|\.env|invalid/);
    deepEqual(
      answersOf(pod),
      answersOf(project).map((text) => text.replace(/\S+secret/g, "[URL]")),
    );
  });
});

describe("the generated .git", () => {
  it("is deterministic, is stored with the inputs, and counts neither as files nor as content", async () => {
    const project = repository();
    const first = await project.read(["."]);
    deepEqual(pathsOf(first), ["src.txt", "src/é.py", "train.py"]);
    deepEqual((await project.read(["."])).metadata, first.metadata);
    const copy = scratchFolder();
    await copyInputs(first, copy);
    deepEqual((await readInputsCopy(copy))?.metadata, first.metadata);
    const next = await commit(project).read(["."]);
    const trees = [first, next, { ...first, metadata: undefined }].map((one) =>
      new FolderTree(key, one).sealed(),
    );
    equal(new Set((await Promise.all(trees)).map(({ content }) => content)).size, 1);
    const [before, after] = [first, next].map(({ metadata }) =>
      metadata?.files.find(({ path }) => path.endsWith("work/one")),
    );
    notEqual(before?.mtime, after?.mtime);
  });

  it("is omitted without a commit, for single files, and if the task has its own or opts out", async () => {
    const [empty, project] = [new Project(["a"]), repository({ "start.sh": "git init -q" })];
    empty.git("init");
    project.write(["untracked/a"]);
    for (const { metadata } of [
      await empty.read(["."]),
      await project.read(["train.py"]),
      await project.read([".", ".git"]),
      await project.read(["."], { at: "untracked" }),
      await project.read(["."], { command: "git init && git add ." }),
      await project.read(["."], { command: "sh start.sh" }),
      await repository({ ".dekuperignore": ".git" }).read(["."]),
    ])
      equal(metadata, undefined);
  });

  it("is made without running the repository's filters", async () => {
    const project = repository({ ".gitattributes": "*.py filter=own" });
    project.git("config", "filter.own.clean", "touch ran; cat");
    project.git("config", "filter.own.required", "true");
    utimesSync(join(project.folder, "train.py"), 1, 1);
    ok((await project.read(["."])).metadata);
    ok(!existsSync(join(project.folder, "ran")));
  });
});
