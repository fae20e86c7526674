import { join } from "node:path";
import { buildAgent, defaultCacheDir } from "@dekuper/kubernetes";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { type BlobStore, type BlobStoreOptions, createBlobStore } from "../src/storage/chunks/blob-store.ts";
import { closeAfter, type Ends } from "./close-after.ts";

let built: Promise<string> | undefined;

/** Returns the program `internet` of this checkout. */
export function storeProgram(): Promise<string> {
  built ??= buildAgent(defaultCacheDir(), () => undefined).then((folder) => join(folder, "internet"));
  return built;
}

/** Starts a real store that may fill its disk. The caller closes it. */
export async function openStore(dir: string, options: Partial<BlobStoreOptions> = {}): Promise<BlobStore> {
  return createBlobStore({ dir, program: await storeProgram(), minFreeBytes: 0, ...options });
}

/** Starts a store that ends with the test. */
export async function aStore(t: Ends, options: Partial<BlobStoreOptions> = {}): Promise<BlobStore> {
  return closeAfter(t, await openStore(options.dir ?? scratchFolder(), options));
}
