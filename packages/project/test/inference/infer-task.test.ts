import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { describe, it } from "node:test";
import { projectFiles } from "../../../client/src/node/project-files.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { projectFromFileList } from "../../src/base/project-files.ts";
import { findReachableSources } from "../../src/command/script-search.ts";
import { inferTask, type TaskRequest } from "../../src/inference/infer-task.ts";

const picked = (texts: Record<string, string>) =>
  projectFromFileList(
    Object.entries(texts).map(([path, text]) => ({ path, text })),
    async ({ text }) => new TextEncoder().encode(text),
  );

const taskOf = async (texts: Record<string, string>, command: string[], more: Partial<TaskRequest> = {}) =>
  (await inferTask({ files: picked(texts), command, ...more })).file;

describe("a command", () => {
  it("reaches its program as it was typed", async () => {
    const words = ["a b", "$HOME", "it's", "", "*", "é\n;"];
    const { command } = await taskOf({}, ["A=1 2", "sh", "-c", 'printf "%s|" "$A" "$@"', "sh", ...words]);
    assert.equal(`${execFileSync("sh", ["-c", String(command)])}`, `${["1 2", ...words].join("|")}|`);
  });

  it("is a shell script if it is one word with blanks, all of which runs in its folder", async () => {
    const { command } = await taskOf({ "a b/c.py": "" }, ["ls; python c.py"], { folder: "a b" });
    assert.equal(command, "cd 'a b' || exit\nls; python c.py");
  });

  it("leaves the variables of a sweep to the shell", async () => {
    const { command } = await taskOf({}, ["train", "--lr=$lr", "$other"], { variables: ["lr"] });
    assert.equal(command, `train --lr="$lr" '$other'`);
  });

  it("gives its name to the task", async () => {
    const files = { "pkg/__init__.py": "", "pkg/fit_it.py": "", "tool/__main__.py": "" };
    for (const [line, name] of [
      ["torchrun -m pkg.fit_it", "fit-it"],
      ["python -m tool", "tool"],
      ["poetry run yolo-train --epochs 1", "yolo-train"],
      ["A=1 /usr/bin/nvidia-smi -L", "nvidia-smi"],
    ] as const)
      assert.equal((await taskOf(files, line.split(" "))).name, name);
  });

  it("leaves the machine's size to its GPUs", async () => {
    assert.deepEqual((await taskOf({}, ["ls"], { gpu: "8x H100" })).resources, {
      gpu: "8x H100",
      duration: "1h",
    });
  });
});

describe("a script", () => {
  it("starts with torchrun if it is distributed", async () => {
    const trainer = "from transformers import Trainer\nTrainer(model).train()";
    const inModule = "from lib import setup";
    for (const [source, more, program] of [
      ["dist.init_process_group('nccl')", { gpu: "1" }, "torchrun"],
      ["dist.init_process_group('nccl')", {}, "python3"],
      ["dist.init_process_group('gloo')", { workers: "2" }, "torchrun"],
      ["# dist.init_process_group('nccl')", { gpu: "2" }, "python3"],
      ["init_process_group('nccl')\nmp.spawn(main)", { gpu: "2" }, "python3"],
      [trainer, { gpu: "2" }, "torchrun"],
      [trainer, { gpu: "1" }, "python3"],
      [`${trainer}\nload(device_map="auto")`, { gpu: "2" }, "python3"],
      [inModule, { gpu: "2" }, "torchrun"],
      [inModule, { gpu: "1" }, "python3"],
    ] as const) {
      const files = {
        "train.py": source,
        "lib/__init__.py": "from .dist import setup",
        "lib/dist.py": "init_process_group()",
      };
      assert.equal((await taskOf(files, ["train.py"], more)).command, `${program} train.py`, source);
    }
  });

  it("that is a notebook runs in its own folder", async () => {
    const { command, setup } = await taskOf({ "nb/a.ipynb": "{}" }, ["nb/a.ipynb", "-p", "lr", "1"]);
    assert.match(String(command), /^papermill nb\/a\.ipynb \/output\/a\.ipynb --cwd nb .* -p lr 1$/);
    assert.match(String(setup), /--package papermill --package ipykernel/);
  });
});

describe("the code of a command", () => {
  it("is found through shell scripts, packages and relative imports", async () => {
    const files = picked({
      "scripts/go.sh": 'cd tools\n. "$(dirname "$0")/env.sh"\npython run.py',
      "scripts/env.sh": "",
      "tools/run.py": "import numpy as np, pkg.a\nif x:\n    from pkg import (\n b,\n)",
      "src/pkg/__init__.py": "",
      "src/pkg/a.py": "from .deep.c import thing",
      "src/pkg/b.py": "",
      "src/pkg/deep/c.py": "from .. import d",
      "src/pkg/d.py": "",
      "src/pkg/unused.py": "",
    });
    const found = (await findReachableSources(files, "bash scripts/go.sh", "")).map(({ path }) => path);
    const modules = ["__init__", "a", "b", "deep/c", "d"].map((name) => `src/pkg/${name}.py`);
    assert.deepEqual(found, ["scripts/go.sh", "scripts/env.sh", "tools/run.py", ...modules]);
  });
});

describe("the paths that a command names", () => {
  const inRepository = async (...args: (string | ((root: string, outside: string) => string))[]) => {
    const outside = scratchFolder({ "images/1.png": "1" });
    const root = scratchFolder({
      ".gitignore": "data/\nruns/\nwandb/\n.env\n.venv/\n",
      ".dekuperignore": "data/patients\n",
      ...Object.fromEntries(
        [
          "a.py",
          "a.yaml",
          "data/tiny/1",
          "data/patients/1",
          "runs/1",
          "wandb/1",
          ".env",
          ".venv/bin/python",
        ].map((path) => [path, "1"]),
      ),
    });
    execFileSync("git", ["init", "-q", root]);
    const command = args.map((one) => (typeof one === "string" ? one : one(root, outside)));
    const { file, warnings } = await inferTask({ files: projectFiles(root), command });
    return {
      command: file.command,
      inputs: file.inputs?.map(({ from }) => from),
      kinds: warnings.map(({ kind }) => kind),
    };
  };

  it("are uploaded although git ignores them, and the plan says so", async () => {
    assert.deepEqual(await inRepository("python", "a.py", "data.root=data/tiny", "a.yaml"), {
      command: "python a.py data.root=data/tiny a.yaml",
      inputs: [".", "data/tiny"],
      kinds: ["project-note"],
    });
  });

  it("stay here if they are outputs, keys, environments, or excluded by .dekuperignore", async () => {
    const args = ["--output_dir", "runs", "--report_to", "wandb", ".env", "data/patients"];
    assert.deepEqual(await inRepository(".venv/bin/python", ...args), {
      command: `python ${args.join(" ")}`,
      inputs: ["."],
      kinds: [],
    });
  });

  it("lead to the pod's copy if they are absolute", async () => {
    const { command } = await inRepository("cat", (root) => `--config=${join(root, "a.yaml")}`, "/dev/null");
    assert.equal(command, "cat --config=/input/a.yaml /dev/null");
  });

  it("stop the launch if they lie outside the project, unless they are outputs or hold no data", async () => {
    const { kinds } = await inRepository(
      "fit",
      (_, outside) => join(outside, "images"),
      "--out",
      "/data/model",
      "--log_dir",
      "/tmp/logs",
      "--save",
      "/output/a",
      "/tmp",
      "..",
      "-o",
      (_, outside) => outside,
    );
    assert.deepEqual(kinds, ["path-outside"]);
  });
});

describe("the imports that a project does not list", () => {
  const code =
    '"""\nimport this_text\n"""\nimport os, numpy\nimport pandas as pd\nfrom sklearn import svm\nimport datasets, mystery';
  const files = { "train.py": code, "datasets.py": "try:\n  import wandb\nexcept ImportError: pass" };

  it("are installed if they are well known", async () => {
    const { setup } = await taskOf(files, ["train.py"]);
    assert.match(
      String(setup),
      /^# Installs the imported pandas, sklearn\n.* --imports pandas --imports sklearn=scikit-learn$/ms,
    );
    assert.doesNotMatch(String(setup), /mystery/);
  });

  it("count in a branch of the script, but not where they may fail", async () => {
    const code =
      "try:\n  import timm\n\n  import wandb\nexcept ImportError:\n  pass\nif viz:\n  import matplotlib, apex";
    const { setup, inferred } = await taskOf({ "a.py": code }, ["a.py"]);
    assert.match(String(setup), /^# Installs the imported matplotlib$/m);
    assert.deepEqual(inferred?.warnings, []);
  });

  it("are left to the project's files if those name them, or forbid an index", async () => {
    const withList = (list: string) => taskOf({ ...files, "requirements.txt": list }, ["train.py"]);
    const { setup, inferred } = await withList("scikit_learn>=1");
    assert.match(String(setup), /^# Installs requirements\.txt and the imported pandas$/m);
    assert.deepEqual(inferred?.warnings, []);
    assert.doesNotMatch(String((await withList("--no-index\nmystery")).setup), /pandas/);
  });

  it("need no setup if the image has them all", async () => {
    const { setup, network } = await taskOf(
      { "a.py": "from __future__ import annotations\nimport torch, json" },
      ["a.py"],
    );
    assert.deepEqual([setup, network], [undefined, undefined]);
  });
});
