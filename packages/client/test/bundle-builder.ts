import {
  type Digest,
  type SourceFolder,
  sealAll,
  sealBundle,
  sealTree,
  type TaskKey,
} from "@dekuper/protocol";
import { stringToBytes } from "viem";
import { bytesFile } from "../src/data/sources.ts";

/** What a worker of a test wrote: texts by path, or a whole folder. */
export interface Written {
  readonly files?: Readonly<Record<string, string>> | SourceFolder;
  readonly log?: string;
}

/** Texts as files. */
export function folderOf(files: Readonly<Record<string, string>>): SourceFolder {
  return { files: Object.entries(files).map(([path, text]) => bytesFile(path, stringToBytes(text))) };
}

/** Seals what the workers wrote into `parts`, as a node does. Returns the bundle's name, and the sealed bytes in all. */
export async function aBundle(
  key: TaskKey,
  workers: readonly Written[],
  parts: Map<Digest, Uint8Array>,
): Promise<{ readonly digest: Digest; readonly size: number }> {
  let size = 0;
  const keep = (name: Digest, bytes: Uint8Array) => {
    parts.set(name, bytes);
    size += bytes.length;
    return name;
  };
  const entries: { tree?: Digest; log?: Digest[] }[] = [];
  for (const { files, log } of workers) {
    const entry: (typeof entries)[number] = {};
    if (files !== undefined) {
      const isFolder = Array.isArray(files.files);
      const tree = await sealTree(
        key,
        isFolder ? (files as SourceFolder) : folderOf(files as Record<string, string>),
      );
      for (const part of tree.parts) keep(part.name, await part.seal());
      entry.tree = tree.root;
    }
    if (log !== undefined)
      entry.log = (await sealAll(key, stringToBytes(log))).map(({ name, bytes }) => keep(name, bytes));
    entries.push(entry);
  }
  const bundle = await sealBundle(key, entries);
  keep(bundle.name, bundle.bytes);
  return { digest: bundle.name, size };
}
