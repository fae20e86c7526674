import type { PickedFile } from "@dekuper/client";
import { type Picked, pickedOfFiles, pickedOfHandle } from "../draft/picked.ts";

type WithHandle = DataTransferItem & { getAsFileSystemHandle?(): Promise<FileSystemHandle | null> };

/** Returns the dropped files and folders. It must be called synchronously from the drop event. */
export async function dropped({ items }: DataTransfer): Promise<Picked[]> {
  const found = [...items].map(async (item: WithHandle) => {
    const [entry, blob] = [item.webkitGetAsEntry(), item.getAsFile()];
    const handle = await item.getAsFileSystemHandle?.().catch(() => undefined);
    if (handle) return pickedOfHandle(handle);
    return pickedOfFiles(entry ? await filesOf(entry) : blob ? [{ path: blob.name, blob }] : []);
  });
  return (await Promise.all(found)).flat();
}

async function filesOf(entry: FileSystemEntry): Promise<PickedFile[]> {
  if (entry.isFile) {
    const blob = await new Promise<File>((resolve, reject) =>
      (entry as FileSystemFileEntry).file(resolve, reject),
    );
    return [{ path: entry.fullPath.slice(1), blob }];
  }
  const reader = (entry as FileSystemDirectoryEntry).createReader();
  const found: PickedFile[][] = [];
  for (;;) {
    const some = await new Promise<FileSystemEntry[]>((resolve, reject) =>
      reader.readEntries(resolve, reject),
    );
    if (some.length === 0) return found.flat();
    found.push(...(await Promise.all(some.map(filesOf))));
  }
}
