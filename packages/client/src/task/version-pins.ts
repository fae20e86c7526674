/**
 * Makes a repeated task install the versions that its first run had, whatever installs them.
 *
 * pip and uv get the versions as constraints, in the setup and in the command, so each package comes from the index that the
 * task itself names. These are the run's final versions, which an early step may contradict. A step that fails is therefore
 * repeated without them.
 *
 * A last line of the setup replaces what has escaped, such as a moved Git branch, or the choice of `uv sync` without a lock
 * file. It does not know the run's index, and a stranger may own the same name in another. So it installs only a wheel whose
 * files have the recorded digest.
 */

import { withPrelude } from "@dekuper/project/command";
import type { InstalledPackage, TaskFile, TaskSpec } from "@dekuper/protocol";
import { PIN_PROGRAM, PINS_VARIABLE } from "./pin-program.ts";

/** A setup may have no room for the program. */
const PROGRAM_VARIABLE = "_DEKUPER_REPEAT_PROGRAM";
const PROGRAM = "dekuper-pin-versions";
/** Snapshots leave out the installer's folder. */
const FOLDER = "/tmp/.dekuper-install/pins";

const PRELUDE = [
  `mkdir -p ${FOLDER}`,
  `printf '%s\\n' "$${PINS_VARIABLE}" | sed '/ @ /d' >${FOLDER}/constraints.txt`,
  `printf %s "$${PROGRAM_VARIABLE}" >${FOLDER}/sitecustomize.py`,
  `printf '#!/bin/sh\\nexec python3 %s "$@"\\n' ${FOLDER}/sitecustomize.py >${FOLDER}/${PROGRAM}`,
  `chmod +x ${FOLDER}/${PROGRAM}`,
  `export PATH="$PATH:${FOLDER}" PYTHONPATH="${FOLDER}\${PYTHONPATH:+:$PYTHONPATH}"`,
  ...["PIP", "UV"].map(
    (tool) =>
      `export ${tool}_CONSTRAINT="\${${tool}_CONSTRAINT:+$${tool}_CONSTRAINT }${FOLDER}/constraints.txt"`,
  ),
];

/** uv is no Python program, so the setup must call it through the wrapper. */
const UV_INSTALL = /(?<=(?:^|[;&|(])[ \t]*)uv pip install\b/gm;

/** Returns a line for each Python package that a run has installed from an index or a repository. */
export const pinsOf = (packages: readonly InstalledPackage[]): string[] =>
  packages.flatMap(({ name, version, manager, isAdded, url, commit, digest }) => {
    if (!isAdded || manager !== "pip") return [];
    if (url === undefined) return `${name}==${version}${digest ? ` # ${digest}` : ""}`;
    if (commit !== undefined) return `${name} @ clone@${commit}`;
    return url.startsWith("git+") ? `${name} @ ${url}` : [];
  });

/** Returns the packages that a run's `script` has installed from a clone whose commit the run did not report. */
export function unpinnedClonesOf(packages: readonly InstalledPackage[], script: string): string[] {
  const clones = script.match(/\bgit clone\b[^\n;&|]*|\s(?:-e|--editable)[ =]["']?git\+\S*/g) ?? [];
  const words = new Set(clones.flatMap((line) => line.toLowerCase().split(/\.git\b|[\s/=@#"']/)));
  return packages.flatMap(({ name, isAdded, url = "", commit }) => {
    const folder = /^file:.*\/([^/]+)$/.exec(url)?.[1]?.toLowerCase();
    return isAdded && !commit && folder && words.has(folder) ? name : [];
  });
}

/** Adds the last line to a task's setup, if that is a shell script. */
export function withPinningStep(file: TaskFile): TaskFile {
  const setup = [file.setup ?? []].flat().join("\n");
  return setup === "" || /^\s*#!(?!.*sh\b)/.test(setup) ? file : { ...file, setup: `${setup}\n${PROGRAM}` };
}

export const withoutPinningStep = (setup: string): string =>
  setup.replace(new RegExp(`\n${PROGRAM}$|${PROGRAM} `, "g"), "");

/** Returns the setup and the variables of a spec whose file has gone through `withPinningStep`. */
export const withPins = <Spec extends Pick<TaskSpec, "setup" | "env">>(
  spec: Spec,
  pins: readonly string[],
): Spec => ({
  ...spec,
  setup: withPrelude(PRELUDE, (spec.setup ?? "").replace(UV_INSTALL, `${PROGRAM} $&`)),
  env: { ...spec.env, [PINS_VARIABLE]: pins.join("\n"), [PROGRAM_VARIABLE]: PIN_PROGRAM },
});
