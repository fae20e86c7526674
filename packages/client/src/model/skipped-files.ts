/** Explains why entries are not in a result, and decides which of them are a loss. */

import { parentsOf } from "@dekuper/project/files";
import { MAX_VOLUME_KEYS, type TreeIndex } from "@dekuper/protocol";

/** An entry that was left out of a result. */
export interface SkippedEntry {
  readonly path: string;
  readonly reason: string;
}

const SKIP_REASON_MESSAGES: Readonly<Record<string, string>> = {
  unfinished: "its save was not finished, so a restart takes the one before",
  "too-large": "it did not fit into output.maxSize",
  name: "its name is taken or cannot be used",
  special: "it is no file, folder or link",
  unreadable: "it could not be read",
  "link-outside": "the link leads outside",
  "link-to-input": "the link leads to a large input, which you have already",
  "left-behind": "caches and the system's folders do not come back",
  "no-room": "it did not fit into output.maxSize beside the output",
  "too-many-files": "it has too many files for a folder outside the output",
  "other-worker": "a volume keeps only what the first worker writes",
  "earlier-pod": "an earlier pod wrote it, and its folder did not reach the new one",
  "not-searched": "there was no time to search it and later folders for new files",
  "search-cut": "the search for new files ran out of time there",
};

/** Explains why an entry was left out of a result or checkpoint, as a sentence fragment. */
export const describeSkippedFile = ({ reason }: Pick<SkippedEntry, "reason">): string =>
  Object.hasOwn(SKIP_REASON_MESSAGES, reason)
    ? (SKIP_REASON_MESSAGES[reason] as string)
    : reason.replaceAll("-", " ");

/** Returns a test for whether the saved volumes are known to lack the file with a key. */
export function volumeGapTestFor(indexes: readonly (TreeIndex | undefined)[]): (key: number) => boolean {
  const lists = indexes.map((index) => index?.volumePaths?.saved).filter((keys) => keys !== undefined);
  const saved = new Set(lists.flat());
  // A full list says nothing about larger keys.
  const limit = Math.min(...lists.map((keys) => keys[MAX_VOLUME_KEYS - 1] ?? Infinity));
  return (key) => lists.length > 0 && key < limit && !saved.has(key);
}

/**
 * Returns a test for whether a skipped entry of one worker's output is work that the user does not get. Entries from outside
 * /output and the working folder have absolute paths. A reason that only a newer agent knows counts as a loss.
 */
export function lossTestFor(
  index: TreeIndex,
  isVolumeGap: (key: number) => boolean,
): (entry: SkippedEntry) => boolean {
  let listed: Set<string> | undefined;
  const isListed = (path: string): boolean => {
    const { files = [], links = [], folders = [] } = index.shadowed ?? {};
    listed ??= new Set([index.files, index.links, files, links, folders].flat().map((entry) => entry.path));
    return listed.has(path);
  };
  const links = new Map(
    index.podOnly?.links?.flatMap((link) => (link.work ? [] : [[link.path, link.target]])),
  );
  return ({ path, reason }) => {
    if (/^\/tmp(\/|$)/.test(path)) return false;
    switch (reason) {
      case "special":
      case "link-to-input":
      case "left-behind":
      case "not-searched": // Stored results have this after a search of two seconds, which any large image outlasted.
        return false;
      case "other-worker": // It may be the same download as the first worker's.
        return index.volumePaths?.unsaved?.[path]?.some(isVolumeGap) ?? false;
      case "name": // The working folder's entry gives way to that of /output.
        return !isListed(path);
      case "no-room": // With a relative path, it is an input that the command has renamed.
        return path.startsWith("/");
      case "too-many-files": // That many files in a cache are a downloaded dataset.
        return !path.split("/").includes(".cache");
      case "link-outside": {
        // Only a symlink in /output stands for a result. Tools also link their logs, and an environment its interpreter.
        const target = links.get(path);
        const isInEnvironment = parentsOf(path).some((folder) => isListed(`${folder}/pyvenv.cfg`));
        return !(target === undefined || isInEnvironment || HARMLESS_TARGET.test(target));
      }
      default:
        return true;
    }
  };
}

/** The user has the inputs, and gets the working folder's changes and the checkpoint separately. */
const HARMLESS_TARGET = /^(\/|(\.\.\/)+)(input|workspace|checkpoint)(\/|$)|\.log$/;
