/**
 * Makes a repeated task install the versions that its first run had, whatever installs them.
 *
 * pip and uv get the versions as constraints, in the setup and in the command. A last line of the setup replaces what
 * has escaped those, such as a moved Git branch, or the choice of `uv sync` without a lock file.
 */

import { withPrelude } from "@dekuper/project/command";
import { type InstalledPackage, shellQuote, type TaskFile, type TaskSpec } from "@dekuper/protocol";

const PINS_VARIABLE = "_DEKUPER_PINS";
const PROGRAM = "dekuper-pin-versions";
/** Snapshots leave out the installer's folder. */
const FOLDER = "/tmp/.dekuper-install/pins";

const REPLACE_OTHERS = `import importlib.metadata as metadata, importlib.util, os, subprocess, sys
def is_installed(line):
    name, _, version = line.replace(" @ ", "==").partition("==")
    try: package = metadata.distribution(name)
    except metadata.PackageNotFoundError: return False
    commit = version.partition("#")[0].rpartition("@")[2]
    return commit in (package.read_text("direct_url.json") or "") if "://" in version else package.version == version
others = [line for line in os.environ["${PINS_VARIABLE}"].splitlines() if not is_installed(line)]
if others:
    print("Installing the recorded versions:", ", ".join(others), flush=True)
    pip = [sys.executable, "-m", "pip", "install"] if importlib.util.find_spec("pip") else ["uv", "pip", "install", "--python", sys.executable]
    sys.exit(subprocess.call([*pip, "--quiet", "--no-deps", "--force-reinstall", *others]))`;

const PRELUDE = [
  `mkdir -p ${FOLDER}`,
  `printf '%s\\n' "$${PINS_VARIABLE}" | sed '/ @ /d' >${FOLDER}/constraints.txt`,
  `printf %s ${shellQuote(`#!/usr/bin/env python3\n${REPLACE_OTHERS}`)} >${FOLDER}/${PROGRAM}`,
  `chmod +x ${FOLDER}/${PROGRAM}`,
  `export PATH="$PATH:${FOLDER}"`,
  ...["PIP", "UV"].map(
    (tool) =>
      `export ${tool}_CONSTRAINT="\${${tool}_CONSTRAINT:+$${tool}_CONSTRAINT }${FOLDER}/constraints.txt"`,
  ),
];

/** Returns a requirement for each Python package that a run has installed from an index or a repository. */
export const pinsOf = (packages: readonly InstalledPackage[]): string[] =>
  packages.flatMap(({ name, version, manager, isAdded, url }) => {
    if (!isAdded || manager !== "pip") return [];
    return url === undefined ? `${name}==${version}` : url.startsWith("git+") ? `${name} @ ${url}` : [];
  });

/** Adds the last line to a task's setup, if that is a shell script. */
export function withPinningStep(file: TaskFile): TaskFile {
  const setup = [file.setup ?? []].flat().join("\n");
  return setup === "" || /^\s*#!(?!.*sh\b)/.test(setup) ? file : { ...file, setup: `${setup}\n${PROGRAM}` };
}

export const withoutPinningStep = (setup: string): string => setup.replace(new RegExp(`\n${PROGRAM}$`), "");

/** Returns the setup and the variables of a spec whose file has gone through `withPinningStep`. */
export const withPins = <Spec extends Pick<TaskSpec, "setup" | "env">>(
  spec: Spec,
  pins: readonly string[],
): Spec => ({
  ...spec,
  setup: withPrelude(PRELUDE, spec.setup ?? ""),
  env: { ...spec.env, [PINS_VARIABLE]: pins.join("\n") },
});
