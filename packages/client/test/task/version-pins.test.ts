/** Runs a repeat's setup with the real pip, against folders of wheels that stand for indexes. */

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { hash } from "node:crypto";
import { join } from "node:path";
import { describe, it } from "node:test";
import type { InstalledPackage, TaskFile } from "@dekuper/protocol";
import { unless } from "../../../../test/lib/needs.ts";
import { scratchFolder, writeFiles } from "../../../protocol/test/scratch.ts";
import { pinsOf, withPinningStep, withPins } from "../../src/task/version-pins.ts";

/** Adds a wheel to an index, and returns it as a pod's agent would report it. */
function publish(
  index: string,
  name: string,
  version: string,
  { value = version, requires = "" } = {},
): InstalledPackage {
  const info = `${name}-${version}.dist-info`;
  const code = {
    [`${name}.py`]: `VALUE = "${value}"\n`,
    [`${info}/METADATA`]: `Metadata-Version: 2.1\nName: ${name}\nVersion: ${version}\n${requires && `Requires-Dist: ${requires}\n`}`,
  };
  const hashes = Object.values(code).map((text) => `sha256=${hash("sha256", text, "base64url")}`);
  const cwd = scratchFolder({
    ...code,
    [`${info}/WHEEL`]: "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    [`${info}/RECORD`]: Object.keys(code)
      .map((path, at) => `${path},${hashes[at]},1\n`)
      .join(""),
  });
  const wheel = join(index, `${name}-${version}-py3-none-any.whl`);
  execFileSync("python3", ["-m", "zipfile", "-c", wheel, `${name}.py`, info], { cwd });
  const digest = hash("sha256", hashes.toSorted().join("\n")).slice(0, 16);
  return { name, version, manager: "pip", isAdded: true, digest };
}

/** Returns what the setup and then the command print, in a new environment whose default index is `index`. */
function repeat(index: string, packages: InstalledPackage[], setup: string, command: string): string {
  const root = scratchFolder();
  const pinned = withPins(
    { setup: withPinningStep({ setup } as TaskFile).setup as string, env: {} },
    pinsOf(packages),
  );
  const script = [
    "exec 2>&1; python3 -m venv --without-pip env; . env/bin/activate",
    pinned.setup.replaceAll("/tmp/.dekuper-install", `${root}/.dekuper-install`),
    command,
  ].join("\n");
  const pip = execFileSync("python3", ["-c", "import pip; print(pip.__path__[0])"], {
    encoding: "utf8",
  }).trim();
  execFileSync("ln", ["-s", pip, root]);
  const settings = {
    PIP_NO_INDEX: "1",
    PIP_FIND_LINKS: index,
    PIP_CONFIG_FILE: "/dev/null",
    PYTHONDONTWRITEBYTECODE: "1",
  };
  const env = { ...pinned.env, ...settings, PATH: process.env.PATH, HOME: root, PYTHONPATH: root };
  const { status, stdout } = spawnSync("sh", ["-ec", script], { cwd: root, env, encoding: "utf8" });
  assert.equal(status, 0, stdout);
  return stdout;
}

const PIP = "python -m pip install --quiet";
const printValue = (name: string): string => `python -c 'import ${name}; print("${name} is", ${name}.VALUE)'`;

describe("the setup of a repeat", { skip: unless("pip") }, () => {
  it("installs a pin that a later step replaces, and ends with the run's version", () => {
    const index = scratchFolder();
    const [, had] = ["1", "2", "3"].map((version) => publish(index, "lib", version));
    const setup = `${PIP} lib==1\n${PIP} --upgrade lib`;
    assert.match(repeat(index, [had as InstalledPackage], setup, printValue("lib")), /lib is 2/);
  });

  it("takes no namesake from the default index, whether the command or the setup installs the package", () => {
    const [index, own] = [scratchFolder(), scratchFolder()];
    publish(own, "early", "1");
    const had = [publish(own, "early", "2"), publish(own, "late", "1+cu128")];
    publish(index, "early", "2", { value: "a stranger's" });
    const install = `PIP_FIND_LINKS=${own} ${PIP}`;
    const command = `${printValue("early")}; ${install} --upgrade early late; ${printValue("early")}; ${printValue("late")}`;
    assert.match(
      repeat(index, had, `${install} early==1`, command),
      /early is 1\n.*early is 2\nlate is 1\+cu128/s,
    );
  });

  it("replaces a version that has escaped the constraints, with what that version needs", () => {
    const index = scratchFolder();
    const had = [publish(index, "lib", "1", { requires: "base" }), publish(index, "base", "1")];
    publish(index, "lib", "2");
    const printed = repeat(
      index,
      had,
      `PIP_CONSTRAINT= ${PIP} lib`,
      `${printValue("lib")}; ${printValue("base")}`,
    );
    assert.match(printed, /lib is 1\nbase is 1/);
  });

  it("installs the recorded commit of a repository that the command clones", () => {
    const [index, repository] = [scratchFolder(), scratchFolder()];
    const git = (...words: string[]): string =>
      execFileSync(
        "git",
        ["-C", repository, "-c", "user.name=t", "-c", "user.email=t@example.org", ...words],
        { encoding: "utf8" },
      );
    git("init", "--quiet");
    writeFiles(repository, {
      "pyproject.toml": '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n',
      "backend.py":
        'import os, shutil\ndef build_wheel(to, *_, **__): return os.path.basename(shutil.copy("kit-1-py3-none-any.whl", to))\n',
    });
    const [commit] = ["recorded", "newer"].map((value) => {
      publish(repository, "kit", "1", { value });
      git("add", "--all");
      git("commit", "--message", value);
      return git("rev-parse", "HEAD").trim();
    });
    const had = {
      name: "kit",
      version: "1",
      manager: "pip",
      isAdded: true,
      url: "file:///input/clone",
      commit,
    } as const;
    const command = `git clone --quiet --depth 1 file://${repository} clone; ${PIP} ./clone; ${printValue("kit")}`;
    assert.match(repeat(index, [had], "", command), /kit is recorded/);
  });
});
