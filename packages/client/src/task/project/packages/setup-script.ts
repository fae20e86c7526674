import { joined } from "../../../base/paths.ts";
import { shellQuoted } from "../../../base/shell-syntax.ts";
import type { TaskWarning } from "../../../model/task-problems.ts";
import type { ProjectFiles } from "../../inputs/project-files.ts";
import type { Address } from "./addresses.ts";
import type { PythonRequest } from "./python.ts";
import type { Requirement } from "./versions.ts";

/** How one installer installs a project's packages. */
export interface Recipe {
  /** What it installs, such as `requirements.txt` and `the project`. */
  readonly names: readonly string[];
  /** They may use what `preamble` defines. */
  readonly lines: readonly string[];
  /** The files and folders of the project that they read. */
  readonly paths: readonly string[];
  readonly addresses: readonly Address[];
  /** True if the addresses name every file to download. */
  readonly isLocked?: boolean;
  /** True if it asks no index. */
  readonly isOffline?: boolean;
  /** Sets of hosts beside those of the addresses. */
  readonly sets?: readonly string[];
  /** The project's own torch, and whether it replaces that of any image. */
  readonly torch?: { readonly pin: Requirement; readonly isCertain: boolean } | undefined;
  readonly cuda?: string | undefined;
  readonly warnings: readonly TaskWarning[];
}

export const PIP = "python3 -m pip install";
/** A file of constraints with the version of the image's torch. */
export const IMAGE_TORCH = "/tmp/image-torch.txt";
export const OWN_PYTHON = "/tmp/python";
export const GET_UV = `command -v uv >/dev/null || ${PIP} --quiet $user uv`;
export const GET_POETRY = "command -v poetry >/dev/null || uv tool install --quiet 'poetry>=2,<3'";
/** For another Python, which cannot load the image's torch: the same release, or the newest before it. */
export const NO_NEWER_TORCH = `sed -i 's/==/<=/; s/+.*//' ${IMAGE_TORCH}`;

/** Images of PyTorch may have no conda, curl or bzip2, but all have pip. py-rattler is conda's own library, whose threads can crash Python's shutdown. */
const CONDA_INSTALL = [
  "conda_install() { # FOLDER PACKAGE...",
  `  [ -d /tmp/rattler ] || ${PIP} --quiet --target /tmp/rattler py-rattler==0.30.0`,
  `  PYTHONPATH=/tmp/rattler python3 -c 'import asyncio, os, sys, rattler as r`,
  `found = asyncio.run(r.solve(["conda-forge"], sys.argv[2:], virtual_packages=r.VirtualPackage.detect()))`,
  `asyncio.run(r.install(found, sys.argv[1], show_progress=False)); os._exit(0)' "$@"`,
  "}",
];

/** Many packages bring OpenCV, whose usual build needs the libraries of a desktop. */
export const HEADLESS_OPENCV = [
  `if opencv=$(python3 -c 'from importlib.metadata import version; print(version("opencv-python"))' 2>/dev/null); then`,
  `  python3 -c 'import cv2' 2>/dev/null || ${PIP} --quiet $user --no-deps --force-reinstall "opencv-python-headless==$opencv" || true`,
  "fi",
];

/** pip takes the index that the task gives to uv, also without TLS. */
const INDEX_OF_UV = `case \${PIP_INDEX_URL:+-}\${UV_DEFAULT_INDEX-} in http*) export PIP_INDEX_URL="$UV_DEFAULT_INDEX"; PIP_TRUSTED_HOST=$(echo "$PIP_INDEX_URL" | sed -n 's|^http://\\([^/]*@\\)*\\([^/]*\\).*|\\2|p'); export PIP_TRUSTED_HOST; esac`;

/** NVIDIA's images pin all their packages in this file. Setup holds on to torch alone. */
const WITHOUT_NVIDIAS_PINS = `[ "\${PIP_CONSTRAINT-}" != /etc/pip/constraint.txt ] || export PIP_CONSTRAINT=`;

export const usesCondaForge = (lines: readonly string[]): boolean =>
  lines.some((line) => line.includes("conda_install "));

/**
 * Defines what the lines use. Packages go into the user's own site: every program of the image's Python sees them there, `torchrun`
 * too, and neither root nor `ensurepip` is needed. `$user` is empty in an image whose Python is a virtual environment.
 */
export function preamble(lines: readonly string[]): string[] {
  const uses = (word: string) => lines.some((line) => line.includes(word));
  return [
    'export PATH="$HOME/.local/bin:$PATH"',
    ...(uses(PIP) || usesCondaForge(lines) ? [INDEX_OF_UV, WITHOUT_NVIDIAS_PINS] : []),
    ...(uses("$user") ? [`user=$(python3 -c 'import site; print("--user" * site.ENABLE_USER_SITE)')`] : []),
    ...(uses(IMAGE_TORCH)
      ? [`python3 -m pip list --format=freeze | sed -n '/^torch==/p' >${IMAGE_TORCH}`]
      : []),
    ...(usesCondaForge(lines) ? CONDA_INSTALL : []),
  ];
}

export const say = (text: string): string =>
  `echo ${text.includes("'") && !/["$`\\]/.test(text) ? `"${text}"` : shellQuoted(text)} >&2`;

/** Returns lines that run if a command fails. */
export const orElse = (command: string, lines: readonly string[]): string[] => [
  `${command} || {`,
  ...lines.map((line) => `  ${line}`),
  "}",
];

export const pathWord = (path: string): string => (path === "" ? "." : shellQuoted(`./${path}`));

export const within = (folder: string, command: string): string =>
  folder === "" ? command : `(cd ${pathWord(folder)} && ${command})`;

export const getPython = ({ versions, best }: PythonRequest): string =>
  `conda_install ${OWN_PYTHON} 'python ${versions},${best}.*' pip`;

/** The image's programs name the image's Python in their first line. These start the environment's instead. */
export function programsFor(environment: string): string[] {
  return [
    "for pair in pip=pip pip3=pip torchrun=torch.distributed.run accelerate=accelerate.commands.accelerate_cli; do",
    `  program="${environment}/bin/\${pair%=*}"`,
    `  [ -e "$program" ] || { printf '#!/bin/sh\\nexec python3 -m %s "$@"\\n' "\${pair#*=}" >"$program" && chmod +x "$program"; }`,
    "done",
  ];
}

/** Returns the parts of torch that the code imports and the project does not list: people install those by hand. */
export const unlistedTorch = (imports: ReadonlySet<string>, listed: readonly Requirement[]): string[] =>
  ["torch", "torchvision", "torchaudio"].filter(
    (name) => imports.has(name) && !listed.some((one) => one.name === name),
  );

/** Installs these parts of torch if the environment has another Python than the image. */
export function torchUnlessSeen(parts: readonly string[]): string[] {
  if (parts.length === 0) return [];
  return orElse("python3 -m pip show --quiet torch 2>/dev/null", [
    say("This Python cannot load the image's torch, so it gets its own."),
    `${PIP} -c ${IMAGE_TORCH} ${parts.join(" ")}`,
  ]);
}

/** Runs the command that installs the project itself. Code that cannot be built is imported from where it lies. */
export async function projectLines(files: ProjectFiles, folder: string, command: string): Promise<string[]> {
  const hasSource = (await files.list(folder)).includes("src");
  const folders = [...(hasSource ? [joined(folder, "src")] : []), folder];
  const paths = folders.map((one) => joined("$PWD", one.replace(/["$`\\]/g, "\\$&")));
  return orElse(command, [
    say("The project could not be installed, so Python imports it from its folder."),
    `export PYTHONPATH="${paths.join(":")}\${PYTHONPATH:+:$PYTHONPATH}"`,
  ]);
}

/**
 * Removes what setuptools leaves, which would come back with the result: in the folder of the project's editable installation, and in
 * `others`, which may get a `build` too.
 */
export async function cleanUp(
  files: ProjectFiles,
  own: string | undefined,
  others: readonly string[],
): Promise<string[]> {
  const folders = [...new Set([own ?? [], others].flat())].map(pathWord);
  const words = folders.flatMap((at) => [`${at}/*.egg-info`, `${at}/*/*.egg-info`, `${at}/.eggs`]);
  for (const folder of new Set(others))
    if (!(await files.list(folder)).includes("build")) words.push(`${pathWord(folder)}/build`);
  return words.length === 0 ? [] : [`rm -rf ${words.join(" ")}`];
}
