import { INSTALLER, withoutInstaller } from "@dekuper/project/command";
import { baseNameOf } from "@dekuper/project/files";
import { isPackageFile } from "@dekuper/project/packages";
import { argumentsOf, parseShell } from "@dekuper/project/shell";
import type { Run } from "../../model/run.ts";

/** The sources of a project's compiled extensions. */
const COMPILED_SOURCE = /\.(c|cc|cpp|cu|cuh|h|hpp|pxd|pyx|rs)$/;
const TOP_LEVEL_PACKAGE = /^(src\/)?[^/]+\/__init__\.py$/;

/** The installers leave a current environment in place, whereas the user's own lines may be slow or fail a second time. */
const hasOwnLines = (setup: string): boolean =>
  !setup.split("\n").every((line) => /^(#|$|(\. )?dekuper-[^;&|]*$)/.test(line));

/**
 * Checks whether `setup` must run again on a kept machine, because a file that it mentions or installs has changed.
 * If not, the pod's agent decides by what it has observed: see agent/internal/setupinputs. Names remain the only evidence
 * for files that a setup looks up without opening them.
 */
export function mustRepeatSetup(before: Pick<Run, "inputs">, next: Pick<Run, "inputs" | "spec">): boolean {
  const setup = withoutInstaller(next.spec.setup);
  if (setup === undefined) return false;
  if (!hasOwnLines(setup)) return true;
  const copied = copiedFolders(setup);
  const buildsProject = /\s(--project|-e|--editable)\s/.test(setup);
  const matters = (path: string): boolean =>
    isPackageFile(path) ||
    path.endsWith(".python-version") ||
    setup.includes(baseNameOf(path)) ||
    copied.some((folder) => folder === "." || path.startsWith(`${folder}/`)) ||
    (buildsProject && COMPILED_SOURCE.test(path));
  const relevant = ({ inputs }: Pick<Run, "inputs">): string =>
    JSON.stringify([
      inputs?.files?.digests.filter(([path]) => matters(path)),
      buildsProject && inputs?.files?.digests.flatMap(([path]) => (TOP_LEVEL_PACKAGE.test(path) ? path : [])),
      // The edit may be in a file that has no digest.
      setup.includes(" --local ") && inputs?.files?.isComplete === false && inputs.content,
    ]);
  return relevant(before) !== relevant(next);
}

/** Returns the words that may name a folder of which a package installer makes a copy. */
function copiedFolders(setup: string): string[] {
  return parseShell(setup).commands.flatMap((command) => {
    const words = argumentsOf(command).map(({ text }) => text);
    const isCopied = (word: string, at: number): boolean =>
      words[0] === INSTALLER
        ? /^--(local|source)$/.test(words[at - 1] ?? "")
        : words.includes("install") && /^\.|\//.test(word) && !/^(-e|--editable)$/.test(words[at - 1] ?? "");
    return words
      .filter(isCopied)
      .map((word) => word.replace(/.*=/, "").replace(/^\.\/(?=.)|\/?(\[.*)?$/g, ""));
  });
}
