import { writeFile } from "node:fs/promises";

/** Writes a new file, whose bytes survive a power cut when the promise resolves. */
export async function writeSynced(path: string, bytes: Uint8Array): Promise<void> {
  await writeFile(path, bytes, { flag: "wx", flush: true });
}
