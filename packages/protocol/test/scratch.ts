import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";

const folders: string[] = [];
process.once("exit", () => {
  for (const folder of folders) rmSync(folder, { recursive: true, force: true });
});

/** Makes a temporary folder with these files. Removes it when the test process ends. */
export function scratchFolder(files: Parameters<typeof writeFiles>[1] = {}): string {
  const folder = mkdtempSync(join(tmpdir(), "dekuper-test-"));
  folders.push(folder);
  writeFiles(folder, files);
  return folder;
}

/** Writes files by their paths below a folder, and makes their parents. */
export function writeFiles(folder: string, files: Readonly<Record<string, string | Uint8Array>>): void {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(resolve(folder, path)), { recursive: true });
    writeFileSync(resolve(folder, path), content);
  }
}
