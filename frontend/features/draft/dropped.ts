import type { PickedFile } from "@dekuper/client";
import { type PickedItem, pickedItemFromHandle, pickedItemsFromFiles } from "./picked.ts";

type DropItemWithHandle = DataTransferItem & { getAsFileSystemHandle?(): Promise<FileSystemHandle | null> };

/** Returns the dropped files and folders. It must be called synchronously from the drop event. */
export async function readDroppedItems(
  { items }: DataTransfer,
  { usesHandles = true } = {},
): Promise<PickedItem[]> {
  const found = [...items].map(async (item: DropItemWithHandle) => {
    const [entry, blob] = [item.webkitGetAsEntry(), item.getAsFile()];
    const handle = usesHandles && (await item.getAsFileSystemHandle?.().catch(() => undefined));
    if (handle) return pickedItemFromHandle(handle);
    return pickedItemsFromFiles(
      entry ? await listFilesRecursively(entry) : blob ? [{ path: blob.name, blob }] : [],
    );
  });
  return (await Promise.all(found)).flat();
}

async function listFilesRecursively(entry: FileSystemEntry): Promise<PickedFile[]> {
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
    found.push(...(await Promise.all(some.map(listFilesRecursively))));
  }
}
