/** Small projects, and what the SDK installs for them. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { projectFromFileList } from "../src/base/project-files.ts";
import { needsBash } from "../src/command/needs-bash.ts";
import { type InstallationOptions, planInstallation } from "../src/inference/packages/installation.ts";
import { unusedPackageFilesOf } from "../src/inference/packages/unused-files.ts";

export type Files = Readonly<Record<string, string | Uint8Array>>;

export const INDEX = ["index.example.org", "files.example.org"];
const entriesOf = (files: Files) =>
  Object.entries(files).map(([path, content]) => ({ path, bytes: Buffer.from(content) }));

export async function install(files: Files, more: Partial<InstallationOptions> = {}) {
  const { setup = "", ...rest } = await planInstallation({
    files: projectFromFileList(entriesOf(files), async ({ bytes }, most) => bytes.subarray(0, most)),
    ...{ folders: [""], script: "train.py", command: "python3 train.py", extra: [], gpus: 1 },
    indexHosts: async () => INDEX,
    ...more,
  });
  execFileSync("sh", ["-n"], { input: setup });
  assert.equal(needsBash(setup), false, setup);
  const title = setup.split("\n")[0]?.replace("# Installs ", "");
  return { ...rest, setup, title, said: rest.warnings.map(({ message }) => message).join("\n") };
}

export const required = (text: string | Uint8Array, more?: Partial<InstallationOptions>) =>
  install({ "requirements.txt": text }, more);

export function unused(script: string, files: Files): Promise<string[]> {
  const all = entriesOf(files).map(({ path, bytes }) => ({
    path,
    size: bytes.length,
    mode: 0o644,
    mtime: 0,
    read: () => bytes,
  }));
  return unusedPackageFilesOf(script, { files: all });
}

export const PROJECT = '[project]\nname = "toy"\ndependencies = ["a"]\n';
export const BUILT = `${PROJECT}[build-system]\nrequires = ["setuptools"]\n`;
export const POETRY = '[tool.poetry]\nname = "toy"\n[tool.poetry.dependencies]\npython = "^3.9"\na = "*"\n';
export const SETUP = "from setuptools import setup\nsetup()";
export const CONDA = "name: toy\ndependencies:\n  - python=3.10\n";

/** A uv.lock whose project depends on `edges`. */
export const uvLock = (edges: string, packages: Record<string, string>, python = ">=3.10") =>
  [
    `requires-python = "${python}"\n[[package]]\nname = "toy"\nsource = { virtual = "." }\n${edges}`,
    ...Object.entries(packages).map(([pin, more]) => {
      const [name, version] = pin.split(" ");
      return `[[package]]\nname = "${name}"\nversion = "${version}"\n${more}`;
    }),
  ].join("\n");
export const locked = (lock: string, files: Files = {}, more?: Partial<InstallationOptions>) =>
  install({ "pyproject.toml": PROJECT, "uv.lock": lock, ...files }, more);
