import { createReadStream, existsSync, rmSync } from "node:fs";
import { copyFile, cp, link, mkdir, mkdtemp, readdir, readFile, stat, writeFile } from "node:fs/promises";
import { join, relative } from "node:path";
import { DatabaseSync } from "node:sqlite";
import type { Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { inParallel } from "@dekuper/protocol";
import { pack } from "tar-stream";
import { CACHE_PIN_PREFIX, TEMPORARY_PIN_PREFIX } from "../chunks/pins.ts";
import { downloadTables } from "../downloads/file-cache.ts";
import { translateDiskFullError } from "../journal/database.ts";
import { volumeTables } from "../volumes/volume-store.ts";
import { databasesIn } from "./databases.ts";
import { BACKUPS_FOLDER, DRAFT_PREFIX, KEYSTORE_ENTRY, type NodeFiles, PASSWORD_ENTRY } from "./layout.ts";

/** Copied as they are. `instance-id` is left out so that a restored daemon notices if the original is still running. */
const PLAIN_FILES = ["webrtc.pem", "drain.json", "prices.json", "buckets"];
const CHUNK_ID_BYTES = 32;
const HARD_LINK_CONCURRENCY = 16;

/**
 * Writes a node's key and state as a tar archive, leaving out caches and cached downloads. It is safe to call while the
 * daemon is running. Returns the total size of the files in bytes, and leaves the stream `to` open.
 */
export async function writeBackup(node: NodeFiles, to: Writable, signal: AbortSignal): Promise<number> {
  await mkdir(join(node.stateDir, BACKUPS_FOLDER), { recursive: true, mode: 0o700 });
  const draft = await mkdtemp(join(node.stateDir, BACKUPS_FOLDER, DRAFT_PREFIX));
  const remove = () => rmSync(draft, { recursive: true, force: true });
  process.once("exit", remove); // a broken pipe exits the process without running `finally`
  try {
    await snapshotState(node.stateDir, draft);
    const found = await readdir(draft, { recursive: true, withFileTypes: true });
    const paths = found
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name));
    const files = new Map(paths.map((path) => [relative(draft, path), path]));
    if (node.passwordFile !== undefined) files.set(PASSWORD_ENTRY, node.passwordFile);
    return await writeTar(files.set(KEYSTORE_ENTRY, node.keystore), to, signal);
  } catch (error) {
    throw translateDiskFullError(error);
  } finally {
    process.off("exit", remove);
    remove();
  }
}

/** Writes a point-in-time copy of the state to `draft`. Simply copying the files could catch a database in mid-write. */
async function snapshotState(stateDir: string, draft: string): Promise<void> {
  const linked = new Set<string>();
  const linkChunks = () => hardLinkPinnedChunks(join(stateDir, "blobs"), join(draft, "blobs"), linked);
  // Link the chunks both before and after copying the databases, since the daemon may delete or add chunks meanwhile.
  await linkChunks();
  for (const { folder, tables } of databasesIn(stateDir)) {
    const from = join(folder, tables.file);
    if (tables === downloadTables || !existsSync(from)) continue;
    const copy = join(draft, relative(stateDir, from));
    await mkdir(join(copy, ".."), { recursive: true });
    executeSql(from, "VACUUM INTO ?", copy);
    if (tables === volumeTables) executeSql(copy, "DELETE FROM volumes WHERE NOT is_named");
  }
  await linkChunks();
  for (const name of PLAIN_FILES)
    await cp(join(stateDir, name), join(draft, name), { recursive: true }).catch(ignoreNotFound);
}

function executeSql(path: string, sql: string, ...values: string[]): void {
  const db = new DatabaseSync(path, { timeout: 5_000 });
  try {
    db.prepare(sql).run(...values);
  } finally {
    db.close();
  }
}

/** Copies the blob store's pins and hard-links the chunks they refer to. See agent/internal/store/README.md for the layout. */
async function hardLinkPinnedChunks(store: string, to: string, linked: Set<string>): Promise<void> {
  for (const folder of ["pins", "parts"]) await mkdir(join(to, folder), { recursive: true });
  for (const pin of (await readdir(join(store, "pins")).catch(ignoreNotFound)) ?? []) {
    if (
      [CACHE_PIN_PREFIX, TEMPORARY_PIN_PREFIX].some((prefix) => pin.replaceAll("_", "/").startsWith(prefix))
    )
      continue;
    const records = await readFile(join(store, "pins", pin)).catch(ignoreNotFound);
    if (records === undefined) continue;
    await writeFile(join(to, "pins", pin), records);
    const names = Array.from({ length: records.length / CHUNK_ID_BYTES }, (_, at) =>
      records.toString("hex", at * CHUNK_ID_BYTES, (at + 1) * CHUNK_ID_BYTES),
    );
    await inParallel([...new Set(names)], HARD_LINK_CONCURRENCY, async (name) => {
      if (linked.has(name)) return;
      const [from, path] = [join(store, "parts", name), join(to, "parts", name)];
      // Some file systems have no hard links.
      await link(from, path)
        .catch(() => copyFile(from, path))
        .then(() => linked.add(name), ignoreNotFound);
    });
  }
}

/** `files` maps each name in the archive to a path on disk. */
async function writeTar(
  files: ReadonlyMap<string, string>,
  to: Writable,
  signal: AbortSignal,
): Promise<number> {
  const tar = pack();
  let bytes = 0;
  const fill = async () => {
    for (const [name, path] of files) {
      const { size } = await stat(path);
      await pipeline(createReadStream(path), tar.entry({ name, size, mode: 0o600 }) as unknown as Writable);
      bytes += size;
    }
    tar.finalize();
  };
  void fill().catch((error: Error) => tar.destroy(error));
  await pipeline(tar as AsyncIterable<Uint8Array>, to, { signal, end: false }).finally(() => tar.destroy());
  return bytes;
}

function ignoreNotFound(error: NodeJS.ErrnoException): undefined {
  if (error.code !== "ENOENT") throw error;
}
