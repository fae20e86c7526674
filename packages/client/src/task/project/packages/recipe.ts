/**
 * The shell fragments from which recipes build a task's `setup` script. Nothing is installed on the client: these
 * functions only return text, which later runs in the pod.
 */

import { joinPaths } from "../../../base/paths.ts";
import { shellQuoted } from "../../../base/shell-syntax.ts";
import type { TaskWarning } from "../../../model/task-problems.ts";
import type { ProjectFiles } from "../../inputs/project-files.ts";
import type { PackageUrl } from "./addresses.ts";
import type { PythonRequest } from "./python.ts";
import type { Requirement } from "./versions.ts";

/** The steps for installing a project's packages with one tool, such as pip, uv or conda. */
export interface InstallRecipe {
  /** Display names for what is installed, such as `requirements.txt` and `the project`. */
  readonly names: readonly string[];
  /** The shell lines to run. They may use the variables and functions that `preamble` defines. */
  readonly lines: readonly string[];
  /** The project files and folders that the shell lines read. */
  readonly paths: readonly string[];
  readonly addresses: readonly PackageUrl[];
  /** True if `addresses` covers every download, as it does for a lock file. */
  readonly isLocked?: boolean;
  /** True if the installation uses no package index. */
  readonly isOffline?: boolean;
  /** Host sets to allow in addition to the hosts in `addresses`. */
  readonly sets?: readonly string[];
  /** The project's torch requirement. `isCertain` means that it replaces the image's torch, whatever that version is. */
  readonly torch?: { readonly pin: Requirement; readonly isCertain: boolean } | undefined;
  readonly cuda?: string | undefined;
  readonly warnings: readonly TaskWarning[];
}

export const PIP_INSTALL = "python3 -m pip install";
/** A pip constraints file that pins torch to the image's version. */
export const TORCH_CONSTRAINTS_FILE = "/tmp/image-torch.txt";
export const CUSTOM_PYTHON_DIR = "/tmp/python";
export const INSTALL_UV = `command -v uv >/dev/null || ${PIP_INSTALL} --quiet $user uv`;
export const INSTALL_POETRY = "command -v poetry >/dev/null || uv tool install --quiet 'poetry>=2,<3'";
/** Relaxes the constraint to the image's torch version or older, for a Python that cannot load the image's build. */
export const ALLOW_OLDER_TORCH = `sed -i 's/==/<=/; s/+.*//' ${TORCH_CONSTRAINTS_FILE}`;

/**
 * Defines a shell function that installs conda packages using only pip, because PyTorch images may lack conda, curl and
 * bzip2. It uses conda's py-rattler library, and ends with `os._exit` because rattler's threads can crash Python's
 * shutdown.
 */
const CONDA_INSTALL = [
  "conda_install() { # FOLDER PACKAGE...",
  `  [ -d /tmp/rattler ] || ${PIP_INSTALL} --quiet --target /tmp/rattler py-rattler==0.30.0`,
  `  PYTHONPATH=/tmp/rattler python3 -c 'import asyncio, os, sys, rattler as r`,
  `found = asyncio.run(r.solve(["conda-forge"], sys.argv[2:], virtual_packages=r.VirtualPackage.detect()))`,
  `asyncio.run(r.install(found, sys.argv[1], show_progress=False)); os._exit(0)' "$@"`,
  "}",
];

/** Switches to headless OpenCV if needed. Many packages depend on the regular build, which requires desktop libraries. */
export const HEADLESS_OPENCV = [
  `if opencv=$(python3 -c 'from importlib.metadata import version; print(version("opencv-python"))' 2>/dev/null); then`,
  `  python3 -c 'import cv2' 2>/dev/null || ${PIP_INSTALL} --quiet $user --no-deps --force-reinstall "opencv-python-headless==$opencv" || true`,
  "fi",
];

/** Makes pip use the index that the task configures for uv, even over plain HTTP. */
const USE_UV_INDEX_FOR_PIP = `case \${PIP_INDEX_URL:+-}\${UV_DEFAULT_INDEX-} in http*) export PIP_INDEX_URL="$UV_DEFAULT_INDEX"; PIP_TRUSTED_HOST=$(echo "$PIP_INDEX_URL" | sed -n 's|^http://\\([^/]*@\\)*\\([^/]*\\).*|\\2|p'); export PIP_TRUSTED_HOST; esac`;

/** Disables the constraints file in which NVIDIA's images pin every package. The setup only needs to pin torch. */
const CLEAR_NVIDIA_CONSTRAINTS = `[ "\${PIP_CONSTRAINT-}" != /etc/pip/constraint.txt ] || export PIP_CONSTRAINT=`;

export const usesCondaForge = (lines: readonly string[]): boolean =>
  lines.some((line) => line.includes("conda_install "));

/**
 * Returns the definitions that `lines` depend on. Packages are installed with `--user`, which needs neither root nor
 * `ensurepip` and makes them visible to every program that uses the image's Python, including `torchrun`. `$user` is empty
 * if the image's Python is a virtual environment.
 */
export function preamble(lines: readonly string[]): string[] {
  const uses = (word: string) => lines.some((line) => line.includes(word));
  return [
    'export PATH="$HOME/.local/bin:$PATH"',
    ...(uses(PIP_INSTALL) || usesCondaForge(lines) ? [USE_UV_INDEX_FOR_PIP, CLEAR_NVIDIA_CONSTRAINTS] : []),
    ...(uses("$user") ? [`user=$(python3 -c 'import site; print("--user" * site.ENABLE_USER_SITE)')`] : []),
    ...(uses(TORCH_CONSTRAINTS_FILE)
      ? [`python3 -m pip list --format=freeze | sed -n '/^torch==/p' >${TORCH_CONSTRAINTS_FILE}`]
      : []),
    ...(usesCondaForge(lines) ? CONDA_INSTALL : []),
  ];
}

export const echoToStderr = (text: string): string =>
  `echo ${text.includes("'") && !/["$`\\]/.test(text) ? `"${text}"` : shellQuoted(text)} >&2`;

/** Returns shell code that runs `command`, and then `lines` if it fails. */
export const withShellFallback = (command: string, lines: readonly string[]): string[] => [
  `${command} || {`,
  ...lines.map((line) => `  ${line}`),
  "}",
];

export const quotedRelativePath = (path: string): string => (path === "" ? "." : shellQuoted(`./${path}`));

export const commandInFolder = (folder: string, command: string): string =>
  folder === "" ? command : `(cd ${quotedRelativePath(folder)} && ${command})`;

export const installPythonCommand = ({ versions, best }: PythonRequest): string =>
  `conda_install ${CUSTOM_PYTHON_DIR} 'python ${versions},${best}.*' pip`;

/** Writes wrappers for pip, torchrun and accelerate that use the environment's Python. The originals hard-code the image's. */
export function wrapperScriptLines(environment: string): string[] {
  return [
    "for pair in pip=pip pip3=pip torchrun=torch.distributed.run accelerate=accelerate.commands.accelerate_cli; do",
    `  program="${environment}/bin/\${pair%=*}"`,
    `  [ -e "$program" ] || { printf '#!/bin/sh\\nexec python3 -m %s "$@"\\n' "\${pair#*=}" >"$program" && chmod +x "$program"; }`,
    "done",
  ];
}

/** Returns the torch packages that the code imports but the project does not list, since people install them by hand. */
export const unlistedTorch = (imports: ReadonlySet<string>, listed: readonly Requirement[]): string[] =>
  ["torch", "torchvision", "torchaudio"].filter(
    (name) => imports.has(name) && !listed.some((one) => one.name === name),
  );

/** Returns shell lines that install these torch packages if the environment's Python cannot see the image's torch. */
export function installTorchIfMissing(parts: readonly string[]): string[] {
  if (parts.length === 0) return [];
  return withShellFallback("python3 -m pip show --quiet torch 2>/dev/null", [
    echoToStderr("This Python cannot load the image's torch, so it gets its own."),
    `${PIP_INSTALL} -c ${TORCH_CONSTRAINTS_FILE} ${parts.join(" ")}`,
  ]);
}

/** Wraps the command that installs the project itself. If it fails, the source folder is added to `PYTHONPATH` instead. */
export async function withPythonPathFallback(
  files: ProjectFiles,
  folder: string,
  command: string,
): Promise<string[]> {
  const hasSource = (await files.list(folder)).includes("src");
  const folders = [...(hasSource ? [joinPaths(folder, "src")] : []), folder];
  const paths = folders.map((one) => joinPaths("$PWD", one.replace(/["$`\\]/g, "\\$&")));
  return withShellFallback(command, [
    echoToStderr("The project could not be installed, so Python imports it from its folder."),
    `export PYTHONPATH="${paths.join(":")}\${PYTHONPATH:+:$PYTHONPATH}"`,
  ]);
}

/**
 * Returns shell lines that delete setuptools artifacts, which would otherwise be downloaded with the result. `own` is the
 * folder of the project's editable install. `others` are other local packages, which may also gain a `build` folder.
 */
export async function buildCleanupLines(
  files: ProjectFiles,
  own: string | undefined,
  others: readonly string[],
): Promise<string[]> {
  const folders = [...new Set([own ?? [], others].flat())].map(quotedRelativePath);
  const words = folders.flatMap((at) => [`${at}/*.egg-info`, `${at}/*/*.egg-info`, `${at}/.eggs`]);
  for (const folder of new Set(others))
    if (!(await files.list(folder)).includes("build")) words.push(`${quotedRelativePath(folder)}/build`);
  return words.length === 0 ? [] : [`rm -rf ${words.join(" ")}`];
}
