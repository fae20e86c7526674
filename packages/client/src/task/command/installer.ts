/**
 * `dekuper-install` is the program in packages/python/installer. A setup that calls it carries it along, so it behaves the same
 * at providers of every release.
 */

import { DekuperError, type TaskFile } from "@dekuper/protocol";
import { shellQuoted } from "../../base/shell-syntax.ts";
import { INSTALLER_SOURCE } from "./installer-source.ts";

export const INSTALLER = "dekuper-install";
/** The line that passes the installed environment on to the command. */
export const ACTIVATE = ". dekuper-activate";

const CALL = /^([^#\n]*\bdekuper-install)(?: --rebuild \w+)?(?=\s|$)/m;
const PRELUDE_END = "\n# End of the installer\n";
const UNPACK = `import base64, json, sys, zlib
for name, text in json.loads(zlib.decompress(base64.b64decode(sys.argv[2]))).items(): open(sys.argv[1] + name, "w", encoding="utf-8").write(text)`;

/** Puts the installer in front of a spec's setup, if that calls it. Cached environments are only valid for one `image`. */
export function withInstaller(setup: string, image: string): string {
  if (!CALL.test(setup)) return setup;
  return [
    "installer=/tmp/.dekuper-install",
    'mkdir -p "$installer/program" "$installer/bin"',
    `echo ${shellQuoted(image)} >"$installer/image"`,
    `python3 -I -c '${UNPACK}' "$installer/program/" ${INSTALLER_SOURCE}`,
    `printf '#!/bin/sh\\nexec python3 %s "$@"\\n' "$installer/program" >"$installer/bin/${INSTALLER}"`,
    `chmod +x "$installer/bin/${INSTALLER}"`,
    `export PATH="$PATH:$installer/bin"${PRELUDE_END}${setup}`,
  ].join("\n");
}

/** Reverses `withInstaller`. */
export const withoutInstaller = (setup: string | undefined): string | undefined =>
  setup?.split(PRELUDE_END).at(-1);

/** Makes a task ignore the cached environment. Its own restarts use the one that it builds. Throws `USAGE` if it has none. */
export function withRebuild(file: TaskFile): TaskFile {
  const setup = [file.setup ?? []].flat().join("\n");
  if (!CALL.test(setup))
    throw new DekuperError("USAGE", "This task has no cached environment to rebuild.", {
      hint: `Only what \`${INSTALLER}\` installs is cached. Other lines of \`setup\` run on every new machine.`,
    });
  return { ...file, setup: setup.replace(CALL, `$1 --rebuild ${crypto.randomUUID().slice(0, 8)}`) };
}
