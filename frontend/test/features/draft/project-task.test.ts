import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { loadTask } from "@dekuper/client/node";
import { findTask } from "../../../../cli/src/task/find-task.ts";
import type { PreparedTask } from "../../../../packages/client/src/task/task.ts";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { entryPointsOf, withEntryPoint } from "../../../features/draft/add-files.ts";
import { type Draft, taskFileOf } from "../../../features/draft/draft.ts";
import { commandOf, fieldOf, withFields, withGpu } from "../../../features/draft/edit.ts";
import { EXAMPLES } from "../../../features/draft/examples.ts";
import { summarizeSettings } from "../../../features/draft/fields.ts";
import { withInferredSettings } from "../../../features/draft/inferred.ts";
import { fileSetsToRetain } from "../../../features/draft/stored-copies.ts";
import { filesIn, inApp, key, network, picked, salt, token, withFiles } from "../../drafts.ts";

const DDP = 'import torch\ntorch.distributed.init_process_group("nccl")\n';
const choose = async (draft: Draft, start: string): Promise<Draft> =>
  withInferredSettings(await withEntryPoint(draft, start));
const inFolder = (files: Record<string, string>, name = "project") =>
  picked(Object.fromEntries(Object.entries(files).map(([path, text]) => [`${name}/${path}`, text])));

it("the `only` of a loaded task file narrows the search, and makes no node trusted", async () => {
  const node = `0x${"1".repeat(40)}`;
  const yaml = `template: batch\nduration: 1m\ncommand: ls\nonly: ["${node}"]`;
  const draft = await withFiles(EXAMPLES.Script, inFolder({ "task.yaml": yaml }));
  assert.deepEqual((await inApp(draft)).choice, { among: [node] });
});

describe("a folder and a script give the task and the warnings of `dekuper run SCRIPT`", () => {
  const pyproject = '[project]\nname = "pkg"\nversion = "1"\ndependencies = ["einops"]\n';
  for (const [title, script, gpus, files] of [
    [
      "a script with any name, without GPUs",
      "makemore.py",
      0,
      { "makemore.py": "import torch, mystery", "names.txt": "", "setup.py": "" },
    ],
    [
      "a script below a package file",
      "scripts/train.py",
      8,
      { "pyproject.toml": pyproject, "scripts/train.py": DDP, "pkg/__init__.py": "" },
    ],
    [
      "the second of two scripts",
      "finetune.py",
      2,
      { "requirements.txt": "timm", "bench.py": "", "finetune.py": "import torch" },
    ],
    ["a notebook", "fit.ipynb", 1, { "requirements.txt": "timm", "fit.ipynb": '{"cells": []}' }],
    [
      "a lock file and data that git ignores",
      "train.py",
      1,
      {
        ...{ "pyproject.toml": pyproject, "uv.lock": "version = 1\n", "train.py": 'open("data/words.txt")' },
        ...{ ".gitignore": "uv.lock\ndata/\n", "data/words.txt": "", ".env": "A=1" },
      },
    ],
  ] as const)
    it(`for ${title}`, async () => {
      const folder = scratchFolder(files);
      const found = await findTask([script], { gpu: gpus > 0 ? `${gpus}` : undefined }, folder);
      const theirs = await loadTask({
        path: join(folder, found.path),
        file: found.file,
        network,
        token,
        key,
        salt,
      });
      const added = await withFiles(withGpu(EXAMPLES.Script, { count: gpus, model: "" }), filesIn(folder));
      const ours = await inApp(await choose(added, script));
      // Only the command knows the hosts of the user's package index.
      const facts = ({ spec: { network, ...spec }, inputs, warnings }: PreparedTask) => ({
        spec,
        hasNetwork: network !== undefined,
        files: inputs?.files.map(({ path, size }) => `${path} ${size}`).sort(),
        warnings: warnings?.map(({ kind }) => kind),
      });
      assert.deepEqual(facts(ours), facts(theirs));
    });
});

describe("the script", () => {
  it("is chosen if there is one, or one with a usual name", async () => {
    for (const [files, command] of [
      [{ "makemore.py": "", "tests/test_a.py": "" }, "python3 makemore.py"],
      [{ "pyproject.toml": "", "scripts/train.py": "", "pkg/model.py": "" }, "python3 scripts/train.py"],
    ] as const)
      assert.equal(commandOf(await withFiles(EXAMPLES.Script, inFolder(files))), command);
  });

  it("is asked for among several scripts or task files, and no run starts until then", async () => {
    const task = "template: batch\ncommand: echo a\nduration: 5m\n";
    const draft = await withFiles(
      EXAMPLES.Script,
      inFolder({ "train.py": "", "a.task.yaml": task, "b.task.yaml": task }),
    );
    assert.deepEqual(entryPointsOf(draft), ["a.task.yaml", "b.task.yaml", "train.py"]);
    await assert.rejects(inApp(draft), { message: "The run has no script yet." });
    const first = await choose(draft, "a.task.yaml");
    assert.equal(first.yaml, task);
    const second = await choose(first, "train.py");
    assert.partialDeepStrictEqual(taskFileOf(second), {
      command: "python3 train.py",
      inputs: [{ from: "." }],
    });
    assert.deepEqual(entryPointsOf(second), entryPointsOf(draft));
  });

  it("stays when a module, a package or data is added, and goes with its project", async () => {
    let draft = await withFiles(EXAMPLES.Script, picked({ "fit.py": "" }));
    for (const files of [
      picked({ "model.py": "" }),
      inFolder({ "main.py": "" }, "pkg"),
      inFolder({ x: "" }, "data"),
    ])
      draft = await withFiles(draft, files);
    assert.equal(commandOf(draft), "python3 fit.py");
    assert.deepEqual(fieldOf(draft, "inputs"), ["fit.py", "model.py", "pkg", "data"]);
    const first = await withFiles(
      EXAMPLES.Script,
      inFolder({ "a.py": "", "requirements.txt": "timm" }, "first"),
    );
    const second = await withFiles(first, inFolder({ "train.py": "" }, "second"));
    assert.deepEqual(
      taskFileOf(second),
      taskFileOf(await withFiles(EXAMPLES.Script, inFolder({ "train.py": "" }))),
    );
  });
});

describe("the task follows its files and GPUs", () => {
  it("but keeps the user's arguments, setup, hosts and memory", async () => {
    const added = await withFiles(
      EXAMPLES.Script,
      inFolder({ "train.py": "import accelerate\nAccelerator()", "requirements.txt": "timm" }),
    );
    assert.equal(await withInferredSettings(added), added);
    const own = { network: ["example.org"], setup: "make", "resources.memory": "7Gi" };
    const edited = withFields(added, { command: "python3 train.py --lr 1", ...own });
    const draft = await withInferredSettings(withGpu(edited, { count: 8, model: "" }));
    assert.equal(commandOf(draft), "torchrun train.py --lr 1");
    for (const [path, value] of Object.entries(own)) assert.deepEqual(fieldOf(draft, path), value);
  });

  it("unless the folder has a task file, whose changes in the form last until that file changes", async () => {
    const folder = (duration: string) =>
      inFolder({ "task.yaml": `template: pytorch\nduration: ${duration}\n`, "train.py": duration });
    const edited = withGpu(await withFiles(EXAMPLES.Script, folder("1h")), { count: 2, model: "" });
    assert.deepEqual(taskFileOf(await withFiles(edited, folder("1h"))).resources, { gpu: 2, duration: "1h" });
    assert.deepEqual(taskFileOf(await withFiles(edited, folder("2h"))).resources, { duration: "2h" });
  });

  it("also for a shell and a notebook, which keep their command", async () => {
    for (const name of ["Shell", "Notebook"] as const) {
      const draft = await withFiles(
        await withInferredSettings(EXAMPLES[name]),
        inFolder({ "a.py": "", "requirements.txt": "timm" }),
      );
      assert.equal(commandOf(draft), commandOf(EXAMPLES[name]));
      assert.match(
        String(fieldOf(draft, "setup")),
        name === "Shell" ? /^# Installs requirements.txt$/m : /requirements.txt and jupyterlab$/m,
      );
      assert.deepEqual(fieldOf(draft, "inputs"), ["."]);
    }
  });
});

it("a run's copy of its files stays while it is active, and then while the newer ones leave room", () => {
  const drafts = [
    { files: "0x1", use: "active", bytes: 900, sealedAt: 1 },
    { files: "0x2", use: "ended", bytes: 60, sealedAt: 2 },
    { files: "0x3", use: "ended", bytes: 60, sealedAt: 3 },
    { files: "0x4", use: "none", bytes: 1, sealedAt: 4 },
    { files: "0x5", use: "ended" },
  ] as const;
  assert.deepEqual([...fileSetsToRetain(drafts, 100)].sort(), ["0x1", "0x3", "0x5"]);
  assert.deepEqual([...fileSetsToRetain(drafts, 10)].sort(), ["0x1", "0x3", "0x5"]);
  assert.deepEqual([...fileSetsToRetain(drafts, 120)].sort(), ["0x1", "0x2", "0x3", "0x5"]);
});

it("the form lists the settings that have no control, without the values of variables and webhooks", () => {
  const fields = {
    cache: false,
    "resources.memory": "7Gi",
    env: { TOKEN: "secret" },
    notify: "https://example.org/secret",
    budget: 5,
  };
  assert.deepEqual(summarizeSettings(withFields(EXAMPLES.Script, fields)), [
    "name: train",
    "template: pytorch",
    "inputs: train.py",
    "memory: 7Gi",
    "cache: false",
    "env: TOKEN",
    "notify: $WEBHOOK",
  ]);
});
