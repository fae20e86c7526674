/**
 * Collects the checked rows. Small files stay in memory, and larger ones go to the origin's private file system. A tab holds a
 * Web Lock on each of its folders there, and any later check deletes the folders without one.
 */
import type { PickedFile } from "@dekuper/client";

const FOLDER_PREFIX = "checked-rows-";
const BUFFER_BYTES = 8 * 2 ** 20;

interface OpenFile {
  /** What is not on disk. */
  readonly parts: BlobPart[];
  bufferedBytes: number;
  disk?: { readonly handle: FileSystemFileHandle; readonly stream: FileSystemWritableFileStream } | undefined;
}

/** Private windows of some browsers have no file system. */
const openRoot = async (): Promise<FileSystemDirectoryHandle | undefined> =>
  globalThis.navigator?.storage?.getDirectory?.().catch(() => undefined);

/** Reserves a folder's name until `release` is called or the tab closes. */
export function reserveFolder(): Promise<{ readonly folder: string; release(): void }> {
  const folder = FOLDER_PREFIX + crypto.randomUUID();
  return new Promise((resolve, reject) => {
    navigator.locks
      .request(folder, () => new Promise<void>((release) => resolve({ folder, release })))
      .catch(reject);
  });
}

export async function deleteUnreservedFolders(): Promise<void> {
  const root = await openRoot();
  for await (const name of root?.keys() ?? [])
    if (name.startsWith(FOLDER_PREFIX))
      await navigator.locks
        .request(name, { ifAvailable: true }, (lock) => lock && root?.removeEntry(name, { recursive: true }))
        .catch(() => undefined); // a cancelled check may still have a file open
}

export class RowFiles {
  readonly #folder: string;
  readonly #files = new Map<string, OpenFile>();

  constructor(folder: string) {
    this.#folder = folder;
  }

  async append(path: string, content: string | Uint8Array): Promise<void> {
    const file: OpenFile = this.#files.get(path) ?? { parts: [], bufferedBytes: 0 };
    this.#files.set(path, file);
    const part = content as string | Uint8Array<ArrayBuffer>;
    if (file.disk) return part.length > 0 ? file.disk.stream.write(part) : undefined;
    file.parts.push(part);
    file.bufferedBytes += part.length;
    if (file.bufferedBytes < BUFFER_BYTES) return;
    const start = new Blob(file.parts.splice(0));
    file.bufferedBytes = 0;
    file.disk = await this.#create(path);
    if (file.disk) await file.disk.stream.write(start);
    else file.parts.push(start); // the browser may page a blob out
  }

  finish(): Promise<PickedFile[]> {
    return Promise.all(
      [...this.#files].map(async ([path, { parts, disk }]) => {
        await disk?.stream.close();
        return { path, blob: disk ? await disk.handle.getFile() : new Blob(parts) };
      }),
    );
  }

  async #create(path: string): Promise<OpenFile["disk"]> {
    const folder = await (await openRoot())?.getDirectoryHandle(this.#folder, { create: true });
    const handle = await folder?.getFileHandle(encodeURIComponent(path), { create: true });
    return handle?.createWritable && { handle, stream: await handle.createWritable() };
  }
}
