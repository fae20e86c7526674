import { open } from "node:fs/promises";

/** Makes a folder's entries survive a power cut. */
async function syncFolder(path: string): Promise<void> {
  const folder = await open(path, "r");
  try {
    await folder.sync();
  } finally {
    await folder.close();
  }
}

/** Syncs a folder. Callers that arrive during a sync share the next one. */
export class FolderSync {
  private readonly path: string;
  private running: Promise<void> = Promise.resolve();
  private next: Promise<void> | undefined;

  constructor(path: string) {
    this.path = path;
  }

  /** Resolves when the folder's current entries would survive a power cut. */
  sync(): Promise<void> {
    this.next ??= this.running
      .catch(() => undefined)
      .then(() => {
        this.next = undefined;
        this.running = syncFolder(this.path);
        return this.running;
      });
    return this.next;
  }
}
