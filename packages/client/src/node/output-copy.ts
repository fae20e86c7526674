import { lstat } from "node:fs/promises";
import { threadSealer } from "@dekuper/protocol/node";
import type { OutputCopy } from "../data/output-copy.ts";
import { PRIVATE_PREFIX, type RestartPlace, restartLocatorOf } from "../data/sink.ts";
import { type FolderState, isUnchanged, readState } from "./folder-state.ts";
import { localPathIn } from "./place-in.ts";
import { sourceFileFromDisk } from "./source-file.ts";

/** Returns what a run wrote into a result folder, except files that the user added or edited. Undefined if there is no result. */
export async function readOutputCopy(folder: string): Promise<OutputCopy | undefined> {
  const state = await readState(folder);
  return state && readCopyOfState(folder, state, restartLocatorOf(Object.keys(state.entries)));
}

/** Returns those of a folder's entries that `locate` finds a place for in the workers' trees. */
export async function readCopyOfState(
  folder: string,
  state: FolderState,
  locate: (path: string) => RestartPlace | undefined,
): Promise<OutputCopy> {
  const files: OutputCopy["files"][number][] = [];
  const shadowed: typeof files = [];
  const links: OutputCopy["links"][number][] = [];
  const folders: OutputCopy["folders"][number][] = [];
  const edited: string[] = [];
  const shadowedLinks: typeof links = [];
  for (const [whole, entry] of Object.entries(state.entries)) {
    const place = locate(whole);
    if (place === undefined) continue;
    const { path, isShadowed } = place;
    const { origin } = entry;
    if (entry.kind === "link")
      (isShadowed ? shadowedLinks : links).push({ path, target: entry.target, origin });
    else if (entry.kind === "folder") folders.push({ path, mode: entry.mode, origin });
    else {
      const absolute = localPathIn(folder, whole);
      const facts = await lstat(absolute).catch(() => undefined);
      if (facts === undefined || !isUnchanged(entry, facts))
        edited.push(whole.startsWith(PRIVATE_PREFIX) ? whole : path);
      else
        (isShadowed ? shadowed : files).push({
          ...sourceFileFromDisk(absolute, path, facts),
          mode: entry.mode,
          mtime: entry.mtime,
          origin,
        });
    }
  }
  return { salt: state.salt, files, shadowed, shadowedLinks, links, folders, edited, sealer: threadSealer };
}
