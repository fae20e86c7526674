import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type DekuperError, isDekuperError } from "@dekuper/protocol";
import { isUnreadableRecord } from "../../model/record-format.ts";
import { GROUP_RECORD_FORMAT, type GroupRecord, isOpenGroup } from "../../run/groups/record.ts";
import type { GroupStore } from "../../run/host.ts";
import { readRecord, writeRecord } from "../record-file.ts";
import { fileVersionOf } from "./record-index.ts";

/** A supervisor that lives for weeks must not keep every group that it has seen. */
const MAX_CACHED_GROUPS = 256;

/**
 * Stores each group record in `groups/open/ID.json` while it has templates, and then in `groups/ID.json`. A search for
 * unfinished work thus reads no finished group. A file is parsed again only after it has changed.
 */
export function groupFolder(folder: string, onUnreadable?: (error: DekuperError) => void): GroupStore {
  const [finished, open] = [join(folder, "groups"), join(folder, "groups", "open")];
  const pathOf = (place: string, id: string): string => join(place, `${encodeURIComponent(id)}.json`);
  const cache = new Map<string, { readonly version: string; readonly group: GroupRecord | undefined }>();
  const read = (path: string, isStrict: boolean): GroupRecord | undefined => {
    const version = fileVersionOf(path);
    const known = cache.get(path);
    if (known?.version === version) return known.group;
    cache.delete(path);
    if (version === "") return undefined;
    if (cache.size >= MAX_CACHED_GROUPS) cache.clear();
    try {
      const group = readRecord(GROUP_RECORD_FORMAT, path);
      cache.set(path, { version, group });
      return group;
    } catch (error) {
      if (!isUnreadableRecord(error) || (isStrict && !isDekuperError(error, "STATE_DAMAGED"))) throw error;
      onUnreadable?.(error);
      return undefined;
    }
  };
  return {
    load: async (id) => read(pathOf(open, id), false) ?? read(pathOf(finished, id), false),
    save: async (group) => {
      const [to, from] = isOpenGroup(group) ? [open, finished] : [finished, open];
      read(pathOf(from, group.id), true); // throws if a newer release has written it
      writeRecord(GROUP_RECORD_FORMAT, pathOf(to, group.id), group);
      // The open record is read first, so a reader cannot miss one that is being finished.
      if (from === open) rmSync(pathOf(open, group.id), { force: true });
      cache.delete(pathOf(from, group.id));
    },
    open: async (isStrict) =>
      (fileVersionOf(open) === "" ? [] : readdirSync(open))
        .filter((name) => name.endsWith(".json"))
        .flatMap((name) => read(join(open, name), isStrict) ?? []),
  };
}
