/**
 * `dekuper-install` is the program in packages/python/installer. A setup that calls it carries it along, so it behaves the same
 * at providers of every release.
 */

import { DekuperError, shellQuote, type TaskFile } from "@dekuper/protocol";
import { sha256, stringToBytes } from "viem";
import { argumentsOf, parseShell } from "../base/shell-syntax.ts";
import { APT_SCRIPT } from "./apt-script.ts";
import { INSTALLER_SOURCE } from "./installer-source.ts";

export const INSTALLER = "dekuper-install";
export const APT_INSTALLER = "dekuper-apt";
/** The line that passes the installed environment on to the command. */
export const ACTIVATE = ". dekuper-activate";

export const INSTALLER_FOLDER = "/tmp/.dekuper-install";

const CALL = /^([^#\n]*?\bdekuper-install)(?: --rebuild \w+)?(?=\s|$)/m;
const PRELUDE_END = "\n# End of the installer\n";
const APT_CALL = /^[^#\n]*\bdekuper-apt\s/m;
/** Writes the installer's files, and the record of the task that task.py reads. */
const UNPACK = `import base64, hashlib, json, os, sys, zlib
initial = {name: hashlib.sha256(os.fsencode(value)).hexdigest() for name, value in os.environ.items()}
files = json.loads(zlib.decompress(base64.b64decode(sys.argv[2])))
files["../task.json"] = json.dumps(dict(json.loads(sys.argv[3]), root=os.getcwd(), initial=initial))
for name, text in files.items(): open(sys.argv[1] + name, "w", encoding="utf-8").write(text)`;

/** A spec's setup has room for 65,536 characters. Beside a longer script than this, a variable carries half of the installer. */
const LONG_SETUP_LENGTH = 16_000;
const OVERFLOW_VARIABLE = "_DEKUPER_INSTALLER";
const HALF = Math.floor(INSTALLER_SOURCE.length / 2);
const MAX_EARLIER_PATHS = 32;

interface InstallerContext {
  /** The names of the task's variables, any of which a build may read. */
  readonly variables?: readonly string[];
  /** Where apt finds packages if the image names no source. */
  readonly debianMirror?: string | undefined;
}

/** Puts the installers in front of a spec's setup, if that calls them. Cached environments are only valid for one `image`. */
export function withInstaller(
  setup: string,
  image: string,
  { variables = [], debianMirror = "" }: InstallerContext = {},
): string {
  const lines = [
    ...(CALL.test(setup) ? unpackingLines(setup, image, variables) : []),
    ...(APT_CALL.test(setup)
      ? [
          `printf %s ${shellQuote(APT_SCRIPT)} >"$installer/bin/${APT_INSTALLER}"`,
          `printf %s ${shellQuote(debianMirror)} >"$installer/mirror"`,
        ]
      : []),
  ];
  if (lines.length === 0) return setup;
  return [
    `installer=${INSTALLER_FOLDER}`,
    'mkdir -p "$installer/program" "$installer/bin"',
    ...lines,
    'chmod +x "$installer"/bin/*',
    `export PATH="$PATH:$installer/bin"${PRELUDE_END}${setup}`,
  ].join("\n");
}

/** Puts lines in front of the result of `withInstaller`. Like the installer, they are no part of the task's work. */
export const withPrelude = (lines: readonly string[], setup: string): string =>
  lines.length === 0
    ? setup
    : `${lines.join("\n")}${setup.includes(PRELUDE_END) ? "\n" : PRELUDE_END}${setup}`;

function unpackingLines(setup: string, image: string, variables: readonly string[]): string[] {
  const [, start = ""] = CALL.exec(setup) ?? [];
  const earlier = setup.slice(0, setup.search(CALL) + start.length).replace(/^# Installs .*/, "");
  const words = [...new Set(earlier.match(/[\w./-]+/g))].filter(
    (word) => /[./]\w/.test(word) && word.length < 80,
  );
  const task = {
    image,
    variables: variables.toSorted(),
    earlier: sha256(stringToBytes(earlier)),
    words: words.slice(0, MAX_EARLIER_PATHS),
  };
  const source =
    setup.length > LONG_SETUP_LENGTH
      ? `${INSTALLER_SOURCE.slice(0, HALF)}"$${OVERFLOW_VARIABLE}"`
      : INSTALLER_SOURCE;
  return [
    ': >>"$installer/started"',
    `python3 -I -c '${UNPACK}' "$installer/program/" ${source} ${shellQuote(JSON.stringify(task))}`,
    `printf '#!/bin/sh\\nexec python3 %s "$@"\\n' "$installer/program" >"$installer/bin/${INSTALLER}"`,
  ];
}

/** Returns the variables that a spec needs for the result of `withInstaller`. */
export const installerVariablesFor = (setup: string): Record<string, string> =>
  setup.length > LONG_SETUP_LENGTH && CALL.test(setup)
    ? { [OVERFLOW_VARIABLE]: INSTALLER_SOURCE.slice(HALF) }
    : {};

/** Returns the arguments with which a setup calls the installer, or undefined if it does not. */
export function installerArgumentsIn(setup: string): string[] | undefined {
  const calls = parseShell(setup).commands.map((command) => argumentsOf(command).map(({ text }) => text));
  const call = calls.find((words) => words.includes(INSTALLER));
  return call
    ?.slice(call.indexOf(INSTALLER) + 1)
    .flatMap((word) => /^(--[\w-]+)=(.*)/.exec(word)?.slice(1) ?? word);
}

/** Adds options, which must be quoted already, to a setup's call of the installer. */
export const withInstallerOptions = (setup: string, options: readonly string[]): string =>
  setup.replace(CALL, (call) => [call, ...options].join(" "));

/** Reverses `withInstaller` and `withPrelude`. */
export const withoutInstaller = (setup: string | undefined): string | undefined =>
  setup?.split(PRELUDE_END).at(-1) || undefined;

/**
 * Makes a task ignore the cached environment, and repeat its setup on a kept machine. Its own restarts use the environment
 * that it builds. Throws `USAGE` if it has no setup.
 */
export function withRebuild(file: TaskFile): TaskFile {
  const setup = [file.setup ?? []].flat().join("\n");
  if (setup === "")
    throw new DekuperError("USAGE", "This task has no setup, and so no cached environment to rebuild.");
  const flag = `--rebuild ${crypto.randomUUID().slice(0, 8)}`;
  // A kept machine repeats a setup whose text has changed.
  return { ...file, setup: CALL.test(setup) ? setup.replace(CALL, `$1 ${flag}`) : `${setup}\n# ${flag}` };
}
