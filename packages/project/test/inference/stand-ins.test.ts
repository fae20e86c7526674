import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { parseTaskFile, type TaskSpec } from "@dekuper/protocol";
import { readInputs } from "../../../client/src/node/inputs.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { withInstaller, withoutInstaller, withPrelude } from "../../src/command/installer.ts";
import { planStandIns, withEarlierStandIns } from "../../src/inference/stand-ins.ts";
import { readLayout } from "../../src/node/survey.ts";

type Texts = Record<string, string>;

interface Options {
  /** Files of the project. `ROOT` in them, and in the shell's variables, stands for its path. */
  readonly files?: Texts;
  readonly shell?: Texts;
  readonly fields?: Record<string, unknown>;
  readonly light?: "processes";
}

const PROJECT = "my study's";

/** Plans a command in a project below a new home folder, which `~/shortcut` also leads to. */
async function plan(command: string, { files = {}, shell = {}, fields = {}, light }: Options = {}) {
  const home = scratchFolder();
  const folder = join(home, PROJECT);
  const filled = (text: string): string => text.replaceAll("ROOT", folder).replaceAll("HOMEDIR", home);
  for (const [path, text] of Object.entries({ "train.py": "", ...files })) {
    mkdirSync(join(folder, path, ".."), { recursive: true });
    writeFileSync(join(folder, path), filled(text));
  }
  symlinkSync(folder, join(home, "shortcut"));
  const written = { template: "pytorch", command, inputs: ["."], resources: { duration: "1h" }, ...fields };
  const file = {
    ...parseTaskFile(JSON.stringify(written), "task.yaml", "t"),
    env: (fields.env ?? {}) as Texts,
  };
  const env = {
    ...Object.fromEntries(Object.entries(shell).map(([name, value]) => [name, filled(value)])),
    HOME: home,
  };
  const inputs = await readInputs(file, folder, join(folder, "task.yaml"));
  const layout = await readLayout({ file, folder, inputs, env, network: { light } });
  const lines = await planStandIns({ file, env: file.env, inputs, local: layout });
  const all = layout?.warnings ?? [];
  return {
    command,
    home,
    folder,
    inputs,
    lines,
    layout,
    warned: all.flatMap(({ kind, message }) => (kind === "project-note" ? [] : message)).join("\n"),
  };
}

/**
 * Runs the lines and the command as a pod would, below a folder that stands for its root. The installed `python3` and
 * `torchrun` only say that they ran, and are on the PATH only once the installer's environment is active.
 */
function runInPod(
  { command, home, folder, inputs, lines }: Awaited<ReturnType<typeof plan>>,
  env: Texts = {},
) {
  const root = scratchFolder({
    "home/.keep": "",
    "input/.keep": "",
    "installer/bin/.keep": "",
    "built/.keep": "",
  });
  const moved = (text: string): string =>
    text
      .replaceAll("/input", `${root}/input`)
      .replaceAll("/tmp/.dekuper-install", `${root}/installer`)
      .replaceAll(home, `${root}/laptop`);
  for (const { path } of inputs.files) cpSync(join(folder, path), join(root, "input", path));
  for (const name of ["python3", "torchrun"])
    writeFileSync(join(root, "built", name), `#!/bin/sh\necho built ${name} "$@"`, { mode: 0o755 });
  writeFileSync(join(root, "installer/bin/dekuper-activate"), `export PATH="${root}/built:$PATH"`);
  const setup = moved([":", ...lines].join("\n"));
  // A kept machine may run a setup twice.
  const { stdout, stderr, status } = spawnSync(
    "sh",
    ["-ec", `(${setup}\n)\n${setup}\nexec bash --norc -euc "$0"`, moved(command)],
    {
      cwd: join(root, "input"),
      env: { HOME: join(root, "home"), PATH: "/usr/bin:/bin", ...env },
      encoding: "utf8",
    },
  );
  assert.deepEqual([status, stderr], [0, ""], command);
  return { root, output: stdout.replaceAll(root, "") };
}

describe("a virtual environment", () => {
  const launcher = (text: string): Texts => ({ "scripts/go.sh": `set -eu\n${text}`, "py311/pyvenv.cfg": "" });

  for (const [line, output] of Object.entries({
    'source .venv/bin/activate; python train.py; test -n "$VIRTUAL_ENV"; deactivate': "python3 train.py",
    ". env/bin/activate && torchrun train.py": "torchrun train.py",
    "venv/bin/python3.11 train.py": "python3 train.py",
    "timeout 60 py311/bin/torchrun train.py": "torchrun train.py",
    'PATH="$PWD/py311/bin:$PATH"; python train.py': "python3 train.py",
    'ENV=${ENV:-.env310}; source "$ENV/bin/activate"; python train.py': "python3 train.py",
    'TOP=$(cd "$(dirname "$0")/.." && pwd); cd /; "$TOP"/py311/bin/python -V': "python3 -V",
    "cd scripts; sh -c '. ../.venv/bin/activate; python -V'": "python3 -V",
    "source ~/envs/lab/bin/activate; python -V": "python3 -V",
    "source .venv/Scripts/activate; python -V": "python3 -V",
  }))
    it(`leads to the built packages in: ${line}`, async () => {
      const planned = await plan("bash scripts/go.sh", { files: launcher(line) });
      assert.equal(planned.warned, "");
      assert.equal(runInPod(planned).output, `built ${output}\n`);
    });

  it("is found in the command, in a sourced file without an extension, in a Makefile and in Python", async () => {
    for (const [command, files] of [
      ["source env/bin/activate", {}],
      ["source prepare", { prepare: ". env/bin/activate" }],
      ["make", { Makefile: "VENV := env\nall:\n\t@$(VENV)/bin/python train.py" }],
      ["python a.py", { "a.py": 'run([ROOT_DIR / "env" / "bin" / "python"])', "env/pyvenv.cfg": "" }],
    ] as const)
      assert.match(
        (await plan(command, { files })).lines.join("\n"),
        /^link_environment \/input\/env /m,
        command,
      );
  });

  it("gets no stand-in if the task makes it, uploads it or mounts it, or may lack a shell", async () => {
    for (const [command, options] of [
      ["[ -d env ] || python3 -m venv env; . env/bin/activate", {}],
      ["uv sync; source .venv/bin/activate", {}],
      [".venv/bin/python train.py", { fields: { setup: "python3 -m venv .venv" } }],
      ["make && . venv/bin/activate", { files: { Makefile: "venv:\n\tvirtualenv venv" } }],
      [
        ". .venv/bin/activate",
        { fields: { setup: "dekuper-install --uv-sync . --project .\n. dekuper-activate" } },
      ],
      ["envs/bin/python", { files: { "envs/bin/python": "" } }],
      [". /data/env/bin/activate", { fields: { volumes: { data: "/data" } } }],
      ["/usr/bin/python3 train.py; tools/bin/convert", {}],
      ["", { fields: { image: "example.org/bare", command: [".venv/bin/python", "train.py"] } }],
    ] as const)
      assert.deepEqual((await plan(command, options)).lines, [], command);
  });
});

describe("the project's own path", () => {
  it("leads to the uploaded files in each spelling that the task contains", async () => {
    const files = {
      "data/a.txt": "sample\n",
      "data.yaml": 'train: "ROOT/data/a.txt"',
      "lists/all.csv": "HOMEDIR/shortcut/data/a.txt,1",
      "train.py": `open("~/${PROJECT}/data/a.txt")`,
    };
    const planned = await plan("python train.py data.yaml", { files });
    assert.equal(planned.warned, "");
    const { home, folder } = planned;
    const command = `cat "${folder}/data/a.txt" ${home}/shortcut/data/a.txt ~/"${PROJECT}/data/a.txt"`;
    assert.equal(runInPod({ ...planned, command }).output, "sample\n".repeat(3));
  });

  it("stays unknown to the provider if nothing names it", async () => {
    const { lines } = await plan("python train.py", { files: { "notes.txt": "ROOT-old/data" } });
    assert.deepEqual(lines, []);
  });

  it("is never created by a pod that shares the user's file system", async () => {
    const files = { "train.py": 'open("HOMEDIR/shortcut/train.py")' };
    const light = await plan("python train.py", { files, light: "processes" });
    assert.deepEqual(light.lines, []);
    assert.match(light.warned, /^train.py names \S+, so on this light market[^\n]*$/);
    const { root } = runInPod(
      { ...(await plan("python train.py", { files })), command: "true" },
      { DEKUPER_ROOT: "/pod" },
    );
    assert.equal(existsSync(join(root, "laptop")), false);
    assert.deepEqual(readdirSync(light.folder), ["train.py"]);
  });

  it("is named in the log, without failing the setup, if the pod cannot create it", async () => {
    const { lines, home } = await plan("python train.py", { files: { "train.py": "'HOMEDIR/shortcut/x'" } });
    const script = lines.join("\n").replaceAll(home, "/dev/null/laptop");
    const { status, stderr } = spawnSync("sh", ["-ec", script], { encoding: "utf8" });
    assert.equal(status, 0);
    assert.match(stderr, /^dekuper: This pod's user cannot create \/dev\/null\/laptop\/shortcut\. /);
  });

  it("is kept, with PYTHONPATH, by a resume from a clone that has neither", async () => {
    const files = { "train.py": "'HOMEDIR/shortcut/x'", "lib/kit.py": "kit" };
    const first = await plan("python train.py", { files, shell: { PYTHONPATH: "lib" } });
    const earlier = { image: "torch", setup: withPrelude(first.lines, "") };
    const resumed = withEarlierStandIns({ image: "torch", env: {} } as TaskSpec, earlier);
    const command = `cat ${first.home}/shortcut/lib/kit.py; echo " $PYTHONPATH"`;
    assert.equal(runInPod({ ...first, command, lines: [resumed.setup ?? ""] }).output, "kit /input/lib\n");
    assert.equal(withEarlierStandIns(resumed, earlier), resumed);
  });

  it("is no part of the setup as its author wrote it", () => {
    for (const setup of ["", "make", "dekuper-install -r requirements.txt"])
      assert.equal(withoutInstaller(withPrelude(["ln"], withInstaller(setup, "image"))), setup || undefined);
  });
});

describe("PYTHONPATH", () => {
  const files = { "train.py": "import kit", "lib/kit.py": "", "my src/a.py": "" };
  const shell = { PYTHONPATH: "/nowhere:HOMEDIR/shortcut/lib:ROOT/my src:ROOT/missing:." };

  it("keeps its entries in the project, before those of the image", async () => {
    const planned = await plan("python train.py", { files, shell });
    assert.equal(planned.warned, "");
    const { output } = runInPod({ ...planned, command: 'echo "$PYTHONPATH"' }, { PYTHONPATH: "/image" });
    assert.equal(output, "/input/lib:/input/my src:/input:/image\n");
    assert.ok(!planned.lines.join().includes(planned.home));
  });

  it("does not carry over to a task that sets its own", async () => {
    const { lines } = await plan("python train.py", { files, shell, fields: { env: { PYTHONPATH: "lib" } } });
    assert.deepEqual(lines, []);
  });
});
