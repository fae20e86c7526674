/** `dekuper-install` with the real pip and no index, in surroundings like those of NVIDIA's image. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { describe, it } from "node:test";
import { unless } from "../../../../test/lib/needs.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import {
  installerVariablesFor,
  withInstaller,
  withoutInstaller,
  withRebuild,
} from "../../src/command/installer.ts";

const PREVIEW = "2.14.0a0+4fdf77b940.nv26.8";
const SETUP = "dekuper-install -r requirements.txt --no-index\n. dekuper-activate";
const metadata = (name: string, version: string) =>
  `Metadata-Version: 2.1\nName: ${name}\nVersion: ${version}\n`;

/** Returns a function that runs a setup on a new machine with the project's cache, and returns its log. */
function aProject(files: Record<string, string>) {
  const root = scratchFolder({
    ...files,
    [`site-packages/torch-${PREVIEW}.dist-info/METADATA`]: metadata("torch", PREVIEW),
    "dekuper/cache/environment/.keep": "",
  });
  const usual = {
    PATH: process.env.PATH,
    HOME: root,
    PYTHONPATH: `${root}/site-packages`,
    PIP_CONSTRAINT: "/etc/pip/constraint.txt",
    DEKUPER_ROOT: root,
    DEKUPER_CACHES: "environment",
  };
  return (setup: string, { image = "torch", env = {} } = {}) => {
    const script = `exec 2>&1; rm -rf tmp .local\n${withInstaller(setup, image).replace("=/tmp", `=${root}/tmp`)}`;
    return spawnSync("sh", ["-ec", script], { cwd: root, env: { ...usual, ...env }, encoding: "utf8" })
      .stdout;
  };
}

describe("the installer", { skip: unless("pip") }, () => {
  it("drops the constraints of NVIDIA's image, and keeps those beside them", () => {
    const run = aProject({ "requirements.txt": "torch\n", pins: "" });
    const env = { PIP_CONSTRAINT: "/etc/pip/constraint.txt pins" };
    assert.match(run(`${SETUP}\necho "constraints: $PIP_CONSTRAINT"`, { env }), /^constraints: pins$/m);
  });

  it("keeps a preview of torch, and installs again only if something has changed or the user asks", () => {
    const run = aProject({
      "requirements.txt": "--find-links .\ntorch>=2.4\ntuner\n",
      "wheel/tuner.py": "print('tuned')",
      "wheel/tuner-1.dist-info/METADATA": `${metadata("tuner", "1")}Requires-Dist: torch>=2.0\n`,
      "wheel/tuner-1.dist-info/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
      "wheel/tuner-1.dist-info/RECORD": "",
    });
    run("python3 -m zipfile -c tuner-1-py3-none-any.whl wheel/*");
    const useAndDamage = `${SETUP}\npython -c 'import os, tuner; os.remove(tuner.__file__)'`;
    assert.match(run(useAndDamage), /^Installing packages\.{3}\nInstalled 1 package in .*\ntuned\n$/);
    assert.match(run(useAndDamage), /^Restored the installed packages in .*\ntuned\n$/);
    const rebuild = String(withRebuild({ setup: SETUP } as never).setup);
    const logs = [
      run(rebuild),
      run(rebuild),
      run(SETUP, { image: "other" }),
      run(SETUP, { env: { DEKUPER_CACHES: "" } }),
      run(SETUP),
      run(`echo torch >>requirements.txt\n${SETUP}`),
    ];
    assert.deepEqual(
      logs.map((log) => log.split(" ")[0]),
      ["Installing", "Restored", "Installing", "Installing", "Restored", "Installing"],
    );
  });

  it("shows a build's own error, and caches no failure", () => {
    const run = aProject({
      "requirements.txt": "./simulator",
      "simulator/pyproject.toml":
        '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]',
      "simulator/backend.py": "raise SystemExit('Set SIMULATOR_HOME first.')",
    });
    const log = run(`${SETUP}\necho started`);
    assert.match(log, /Set SIMULATOR_HOME first/);
    assert.doesNotMatch(log, /^started/m);
    assert.equal(run("ls dekuper/cache/environment"), "");
  });

  it("sets the pins on torch and its companions aside for --image-torch, or for --with torch", () => {
    const run = aProject({
      "requirements.txt":
        "-c pins.txt\ntorch==2.4.0 --hash=sha256:00\nnvidia-cudnn-cu12==9.1\nhttps://a.invalid/triton-3.0-py3-none-any.whl\n",
      "pins.txt": "torch<2.5",
    });
    const offline = { env: { PIP_NO_INDEX: "1" } };
    for (const option of ["--image-torch", "--with torch"])
      assert.match(run(SETUP.replace("\n", ` ${option}\n`), offline), /^Installed 0 packages/m, option);
    assert.match(
      run("echo missing==1 >>requirements.txt\ndekuper-install -r requirements.txt --no-index --image-torch"),
      /missing==1\n--image-torch keeps the image's torch 2\.14/,
    );
  });

  it("gives up a frozen pin on what the image's torch needs", () => {
    const run = aProject({
      "requirements.txt": "-f .\ntorch==2.4.0\nsympy==1.12\n",
      "site-packages/sympy-1.14.dist-info/METADATA": metadata("sympy", "1.14"),
      "wheel/sympy-1.12.dist-info/METADATA": metadata("sympy", "1.12"),
      "wheel/sympy-1.12.dist-info/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
      "wheel/sympy-1.12.dist-info/RECORD": "",
    });
    const log = run(`python3 -m zipfile -c sympy-1.12-py3-none-any.whl wheel/*
echo 'Requires-Dist: sympy>=1.13' | tee -a site-packages/torch-*/METADATA
dekuper-install -r requirements.txt --no-index --image-torch`);
    assert.match(log, /^The image's torch needs another version of sympy\.\nInstalled 0 packages/m);
  });

  it("ends with one line if it is interrupted", () => {
    const run = aProject({
      "requirements.txt": "./slow",
      "slow/pyproject.toml": '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]',
      "slow/backend.py": "import os, signal\nos.kill(int(os.environ['INSTALLER_PID']), signal.SIGINT)",
    });
    const log = run(
      "sh -c 'INSTALLER_PID=$$ exec dekuper-install -r requirements.txt --no-index'\necho started",
    );
    assert.equal(log, "Installing packages...\nThe installation was interrupted.\n");
  });

  it("works beside a setup that leaves no room for all of it", () => {
    const setup = `dekuper-install --no-index\n${"#".repeat(38_000)}`;
    assert.match(aProject({})(setup, { env: installerVariablesFor(setup) }), /^Installed 0 packages/m);
  });

  it("lets pip follow the index that the task names for uv, unless it has its own", () => {
    const run = aProject({});
    const show =
      'dekuper-install --no-index 2>/dev/null; . dekuper-activate; echo "$PIP_INDEX_URL $PIP_TRUSTED_HOST"';
    const UV_DEFAULT_INDEX = "http://me:word@127.0.0.1:81/simple";
    assert.equal(run(show, { env: { UV_DEFAULT_INDEX } }), `${UV_DEFAULT_INDEX} 127.0.0.1:81\n`);
    assert.equal(run(show, { env: { UV_DEFAULT_INDEX, PIP_INDEX_URL: "own" } }), "own \n");
  });
});

it("travels only with a setup that calls it, and is not shown", () => {
  assert.equal(
    withInstaller("pip install x # not dekuper-install", "torch"),
    "pip install x # not dekuper-install",
  );
  assert.equal(withoutInstaller(withInstaller(SETUP, "torch")), SETUP);
  assert.throws(() => withRebuild({} as never), /no cached environment/);
});
