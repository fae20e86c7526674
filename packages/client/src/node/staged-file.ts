import { lstat, open, rename, rm } from "node:fs/promises";
import { contentDigest } from "@dekuper/protocol";
import type { ByteSink } from "../data/sink.ts";
import { sourceFileFromDisk } from "./source-file.ts";

/** Opens a file that gets its name only when it is complete. `failed` translates an error of the disk. */
export async function openStagedFile(path: string, failed: (error: Error) => never): Promise<ByteSink> {
  const handle = await open(`${path}.part`, "w", 0o600).catch(failed);
  let size = 0;
  return {
    write: async (bytes) => {
      for (let at = 0; at < bytes.length;)
        at += (await handle.write(bytes, at, bytes.length - at, size + at).catch(failed)).bytesWritten;
      size += bytes.length;
    },
    hole: (length) => {
      size += length;
    },
    close: async () => {
      if ((await handle.stat()).size < size) await handle.truncate(size); // a sparse file that ends in a hole
      await handle.close().catch(failed);
      await rename(`${path}.part`, path).catch(failed);
    },
    abort: () => handle.close().finally(() => rm(`${path}.part`, { force: true })),
  };
}

/** A copied or touched file only looks edited, and so does one that an interrupted commit has placed. */
export async function haveSameBytes(one: string, other: string): Promise<boolean> {
  const [first, second] = await Promise.all([one, other].map((path) => lstat(path).catch(() => undefined)));
  if (!first?.isFile() || first.size !== second?.size) return false;
  const digests = await Promise.all([
    contentDigest(sourceFileFromDisk(one, one, first)),
    contentDigest(sourceFileFromDisk(other, other, second)),
  ]);
  return digests[0] === digests[1];
}
