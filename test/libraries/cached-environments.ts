/** Runs a generated setup on one machine after another with the same cache, and checks that no run gets anything stale. */

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { inferTask } from "@dekuper/client";
import { projectFiles } from "@dekuper/client/node";
import { mirrorForTasks } from "@dekuper/kubernetes";
import { withInstaller } from "../../packages/project/src/command/installer.ts";
import {
  type SetupAdditions,
  withSetupAdditions,
} from "../../packages/project/src/inference/packages/additions.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { runInImage } from "./image-root.ts";

interface Step {
  /** Shell code that changes the user's files before the upload. */
  readonly edit?: string;
  /** A line of the setup before the installer's. */
  readonly earlier?: string;
  readonly isKept?: boolean;
  readonly does: "Installing" | "Rebuilding" | "Restored";
  readonly prints: string;
  readonly logs?: RegExp;
}

interface Story {
  /** The project's files. A path may begin with `../`. */
  readonly files: Readonly<Record<string, string>>;
  readonly atHome?: string;
  readonly flags?: SetupAdditions;
  readonly steps: readonly Step[];
}

const pyproject = (name: string, more = "") =>
  `[project]\nname = "${name}"\nversion = "1"\nrequires-python = ">=3.10"\n${more}`;
const generating = (value: string, more = "") =>
  `import os, setuptools\nopen("ops.py", "w").write(f"N = {${value}}\\n")\nsetuptools.setup(name="fen-ops", version="1", py_modules=["ops"]${more})`;
const SHOW = { "train.py": "import ops\nprint(ops.N)" };
const SIBLINGS = {
  ...SHOW,
  "../kit/pyproject.toml": pyproject(
    "fen-kit",
    'dependencies = ["fen-core"]\n[tool.uv.sources]\nfen-core = { path = "../core" }',
  ),
  "../kit/ops.py": "from core import N",
  "../core/pyproject.toml": pyproject("fen-core"),
  "../core/core.py": "N = 1",
};
const FIRST: Step = { does: "Installing", prints: "1" };
const EDITED_SIBLING: Step = {
  edit: "echo N = 22 >.dekuper-packages/1/core/core.py",
  does: "Rebuilding",
  prints: "22",
};
const commit = (value: number) =>
  `(cd /tmp/repo; echo N = ${value} >ops.py; git add .; git -c user.name=a -c user.email=a@b commit -qm a)`;
const versionOf = (name: string) => `from importlib.metadata import version\nprint(version("${name}"))`;

const STORIES: Readonly<Record<string, Story>> = {
  "code that the project's build generates": {
    files: { ...SHOW, "setup.py": generating("open('ops.yaml').read()"), "ops.yaml": "1" },
    steps: [
      FIRST,
      { does: "Restored", prints: "1" },
      { edit: "printf 2 >new; touch -r ops.yaml new; mv new ops.yaml", does: "Rebuilding", prints: "2" },
      { isKept: true, does: "Restored", prints: "2" },
      { isKept: true, edit: "echo 3 >ops.yaml; echo N = 3 >ops.py", does: "Rebuilding", prints: "3" },
    ],
  },
  "a compiled package, whose build reads a file outside its folder": {
    files: {
      ...SHOW,
      "requirements.txt": "-e ./ext",
      "ext/setup.py": `${generating("os.popen('cat ../size.md').read()")}\nopen("fast.so", "w")`,
      "ext/demo.py": "",
      "size.md": "1",
    },
    steps: [
      FIRST,
      {
        edit: "echo >>train.py; echo >>ext/demo.py",
        does: "Restored",
        prints: "1",
        logs: /opened no changed file/,
      },
      { edit: "echo 2 >size.md", does: "Rebuilding", prints: "2" },
      { does: "Restored", prints: "2" },
    ],
  },
  "a compiled package, whose build looks at files without opening them": {
    files: {
      "train.py": `${SHOW["train.py"]}\nimport tempfile\nopen(tempfile.mkdtemp(dir=".") + "/log", "w")`,
      "requirements.txt": "-e ./ext",
      "ext/setup.py": `from os.path import *\n${generating("len(os.listdir('kernels')) + exists('../flags/on') + getsize('table.in')")}\nopen("fast.so", "w")`,
      "ext/kernels/a.cu": "",
      "ext/table.in": "",
      "flags/other": "",
    },
    steps: [
      FIRST,
      { isKept: true, edit: "echo >>train.py", does: "Restored", prints: "1" },
      { edit: "touch flags/on", does: "Rebuilding", prints: "2" },
      { edit: "mkdir ext/kernels/more", does: "Rebuilding", prints: "3" },
      { edit: "echo >ext/table.in", does: "Rebuilding", prints: "4" },
      { isKept: true, edit: "touch -d yesterday ext/kernels/b.cu", does: "Rebuilding", prints: "5" },
    ],
  },
  "pure source distributions in poetry.lock, whose builds may read a variable": {
    files: {
      ...SHOW,
      "../ops/setup.py": generating("os.getenv('SIZE', 1)"),
      // docopt has no wheel, whereas webcolors has one.
      "pyproject.toml":
        '[tool.poetry]\npackage-mode = false\n[tool.poetry.dependencies]\npython = "^3.10"\ndocopt = "0.6.2"\nwebcolors = "1.13"\nfen-ops = { path = "fen_ops-1.tar.gz" }',
    },
    atHome: `tar -czf fen_ops-1.tar.gz -C .. ops && uv tool run poetry lock`,
    steps: [
      FIRST,
      { does: "Restored", prints: "1" },
      { edit: "export SIZE=2", does: "Rebuilding", prints: "2", logs: /Rebuilding docopt, fen-ops\.{3}/ },
    ],
  },
  "requirements that a build computes": {
    files: {
      "train.py": "import importlib.util as u\nprint(bool(u.find_spec('webcolors')))",
      "setup.py": generating("1", ', install_requires=open("needs").read().split()'),
      needs: "webcolors",
    },
    steps: [
      { ...FIRST, prints: "True" },
      { edit: "echo six >needs", does: "Installing", prints: "False" },
    ],
  },
  "a source distribution whose build reads a variable and an earlier line's file": {
    files: {
      ...SHOW,
      "requirements.txt": "-f dist\nfen-ops",
      "../ops/setup.py": generating("os.getenv('SIZE', 1)}{os.popen('cat /tmp/more').read()"),
    },
    atHome: "mkdir dist && tar -czf dist/fen_ops-1.tar.gz -C .. ops",
    steps: [
      FIRST,
      { edit: "export SIZE=2", does: "Rebuilding", prints: "2" },
      { edit: "unset SIZE", earlier: "echo 5 >/tmp/more", does: "Installing", prints: "15" },
    ],
  },
  "the constraints that a variable names": {
    files: { "train.py": versionOf("webcolors"), "requirements.txt": "webcolors", pins: "webcolors==1.13" },
    steps: [
      { edit: "export PIP_CONSTRAINT=/input/pins", does: "Installing", prints: "1.13" },
      { edit: "echo webcolors==24.8.0 >pins", does: "Installing", prints: "24.8.0" },
      {
        edit: `for file in /dekuper/cache/environment/*.json; do echo '{"sources": [], "products": ["train.py"], "rebuild": null}' >$file; done`,
        does: "Installing",
        prints: "24.8.0",
      },
    ],
  },
  "a branch of a repository": {
    files: {
      ...SHOW,
      "requirements.txt": "fen-ops @ git+file:///tmp/repo@main",
      template: pyproject("fen-ops"),
    },
    steps: [
      { ...FIRST, edit: `git init -qb main /tmp/repo; cp template /tmp/repo/pyproject.toml; ${commit(1)}` },
      { does: "Restored", prints: "1" },
      { edit: commit(2), does: "Rebuilding", prints: "2" },
    ],
  },
  "a dependency that uv.lock lacks": {
    files: {
      "train.py": `${versionOf("webcolors")}\nassert "webcolors" not in open("uv.lock").read()`,
      "pyproject.toml": pyproject("toy", 'dependencies = ["six"]'),
    },
    atHome: `uv lock && sed -i 's/"six"/"six", "webcolors==1.13"/' pyproject.toml`,
    steps: [{ ...FIRST, prints: "1.13" }],
  },
  "a newer tqdm than the image's, beside the image's torch": {
    files: {
      "requirements.txt": "tqdm\ntorchvision",
      "train.py": `${versionOf("torch")}\nassert version("tqdm") > "4.68"`,
    },
    steps: [
      { ...FIRST, prints: "2.6.0+debian" },
      { earlier: "ln -sf /bin/false /usr/local/bin/uv", does: "Installing", prints: "2.6.0+debian" },
    ],
  },
  "siblings in requirements.txt": {
    files: { ...SIBLINGS, "requirements.txt": "-e ../kit" },
    steps: [FIRST, EDITED_SIBLING],
  },
  "siblings in uv.lock": {
    files: {
      ...SIBLINGS,
      "pyproject.toml": pyproject(
        "toy",
        'dependencies = ["fen-kit", "six >= 1, <2"]\n[tool.uv.sources]\nfen-kit = { path = "../kit", editable = true }',
      ),
    },
    atHome: "uv lock",
    steps: [FIRST, EDITED_SIBLING],
  },
  "a sibling in poetry.lock": {
    files: {
      ...SIBLINGS,
      "ops.py": "from core import N",
      "pyproject.toml":
        '[tool.poetry]\npackage-mode = false\n[tool.poetry.dependencies]\npython = "^3.10"\nfen-core = { path = "../core" }',
    },
    atHome: "uv tool run poetry lock",
    steps: [FIRST, EDITED_SIBLING],
  },
  "what --with, --extra and --setup add": {
    files: {
      ...SIBLINGS,
      "pyproject.toml": pyproject(
        "toy",
        'dependencies = ["webcolors==24.8.0"]\noptional-dependencies = { old = ["six"] }',
      ),
      "train.py": `${versionOf("webcolors")}\nversion("six"), version("fen-core"), open("made")`,
    },
    flags: { with: ["webcolors==1.13", "../kit"], extra: ["old"], setup: ["python -c 'import ops' >made"] },
    steps: [{ ...FIRST, prints: "1.13" }],
  },
  "a library, a program and torch.compile's compiler from --apt": {
    files: {
      "train.py": `import ctypes, subprocess, torch
ctypes.CDLL("libFLAC++.so.11")
subprocess.run(["pv", "--version"], check=True)
print(int(torch.compile(lambda x: x.cos().mean())(torch.zeros(8))))`,
    },
    flags: { apt: ["libFLAC++.so.11", "bin/pv", "g++"], with: ["six"] },
    steps: [FIRST],
  },
};

const NEW_MACHINE = "find /input -mindepth 1 -delete; rm -rf /tmp/.dekuper-install ~/.local";

export function testCachedEnvironments(image: string): void {
  for (const [name, { files: own, atHome, flags = {}, steps }] of Object.entries(STORIES))
    it(`gives each run ${name}`, async () => {
      const home = scratchFolder(
        Object.fromEntries(Object.entries(own).map(([path, text]) => [join("study", path), text])),
      );
      if (atHome !== undefined) await runInImage(image, home, 0, `cd study && ${atHome}`);
      const [files, upload] = [projectFiles(join(home, "study")), scratchFolder()];
      const inferred = await inferTask({ files, command: ["train.py"], requested: flags });
      const file = await withSetupAdditions(inferred.file, flags, { files, from: "", folder: "" });
      for (const { from, to = from } of file.inputs ?? [])
        cpSync(join(home, "study", from), join(upload, to), { recursive: true });
      const context = { variables: ["SIZE"], ...mirrorForTasks() };
      const runs = steps.flatMap(({ edit = "", earlier = "", isKept }) => [
        `cd /tmp/home\n${edit}\ncd /input\n${isKept ? "" : NEW_MACHINE}\ncp -a /tmp/home/. .`,
        `echo NEXT RUN; (${withInstaller(`${earlier}\n${file.setup}`, "torch", context)}${file.command})`,
      ]);
      const said = await runInImage(image, upload, 0, ["cp -a /input /tmp/home", ...runs].join("\n"));
      const seen = said
        .split("NEXT RUN")
        .slice(1)
        .map((log) => ({
          does: ["Installing", "Rebuilding", "Restored"].find((word) => log.includes(`\n${word} `)),
          prints: log.trimEnd().split("\n").at(-1),
        }));
      assert.deepEqual(
        seen,
        steps.map(({ does, prints }) => ({ does, prints })),
        said,
      );
      for (const [at, { logs }] of steps.entries())
        if (logs) assert.match(said.split("NEXT RUN")[at + 1] ?? "", logs);
      assert.equal(said.includes("uv.lock may be behind"), name.includes("uv.lock lacks"), said);
    });
}
