import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { LogStore } from "../chain/log-cache.ts";
import { replaceFile } from "./record-file.ts";

/** Caches a market's on-chain event logs in a folder, for `createMarket`. The folder can be deleted at any time. */
export function logFolder(folder: string): LogStore {
  const pathOf = (name: string) => join(folder, `${name}.json`);
  return {
    load: (name) => readFile(pathOf(name), "utf8").catch(() => undefined),
    save: async (name, text) => replaceFile(pathOf(name), text),
  };
}
