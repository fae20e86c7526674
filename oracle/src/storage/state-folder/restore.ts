/**
 * Restores a node from a backup in two steps. `stageBackup` unpacks and validates the archive, which is safe while the
 * daemon is running. At the next start, `applyStagedBackup` swaps the backup in and keeps the replaced state. Progress is
 * recorded by renaming folders, so a restore that crashes can resume.
 */

import {
  copyFileSync,
  createWriteStream,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import type { Readable, Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import { extract } from "tar-stream";
import type { Address } from "viem";
import { nodeAddressOf } from "../../config/node-access.ts";
import { translateDiskFullError } from "../journal/database.ts";
import { pendingMigrations } from "../journal/migrations.ts";
import { databasesIn } from "./databases.ts";
import { BACKUPS_FOLDER, DRAFT_PREFIX, KEYSTORE_ENTRY, type NodeFiles, PASSWORD_ENTRY } from "./layout.ts";

/** An unpacked backup is in `waiting` until the next start, and in `arriving` once the old state has been moved aside. */
const [WAITING, ARRIVING] = ["waiting", "arriving"];
/** Matches the entries of the state folder that a restore replaces. */
const STATE_ENTRY_PATTERN =
  /^(blobs|logs|buckets|(drain|prices)\.json|webrtc\.pem|(?!lock\.)\w+\.sqlite[\w.-]*)$/;

/**
 * Unpacks a backup for the daemon's next start and returns its node's address. Changes no file that a daemon uses.
 * @throws `STATE_DAMAGED` if the input is not a complete backup; `VERSION_UNSUPPORTED`; `DISK_FULL`
 */
export async function stageBackup(
  { stateDir }: NodeFiles,
  from: Readable,
  signal: AbortSignal,
): Promise<Address> {
  const work = join(stateDir, BACKUPS_FOLDER);
  mkdirSync(work, { recursive: true, mode: 0o700 });
  const draft = mkdtempSync(join(work, DRAFT_PREFIX));
  try {
    await unpack(from, draft, signal);
    if (!existsSync(join(draft, KEYSTORE_ENTRY))) throw new Error("it ends before the key");
    const node = nodeAddressOf({ keystore: join(draft, KEYSTORE_ENTRY) });
    for (const { folder, tables } of databasesIn(draft)) pendingMigrations(folder, tables);
    rmSync(join(work, WAITING), { recursive: true, force: true });
    renameSync(draft, join(work, WAITING));
    return node;
  } catch (error) {
    const cause = translateDiskFullError(error);
    if (isDekuperError(cause) || signal.aborted) throw cause;
    const why = (cause as Error).message.replace(/\.$/, "");
    throw new DekuperError("STATE_DAMAGED", `This is no whole backup of a node: ${why}.`, {
      cause,
      hint: "Nothing was changed. Give a file of `dekuper node backup`. `kubectl exec` passes it on only with -i.",
    });
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
}

async function unpack(from: Readable, folder: string, signal: AbortSignal): Promise<void> {
  const tar = extract();
  void pipeline(from, tar as unknown as Writable, { signal }).catch((error: Error) => tar.destroy(error));
  for await (const entry of tar) {
    const { name, type } = entry.header;
    const parts = name.split("/");
    const isKnown =
      name === KEYSTORE_ENTRY || name === PASSWORD_ENTRY || STATE_ENTRY_PATTERN.test(parts[0] ?? "");
    if (type !== "file" || !isKnown || parts.includes(".."))
      throw new Error(`it has ${JSON.stringify(name)}`);
    const path = join(folder, name);
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    await pipeline(entry as AsyncIterable<Uint8Array>, createWriteStream(path, { mode: 0o600, flush: true }));
  }
}

/**
 * Deletes the temporary folders of interrupted commands and installs the staged backup, if any. The previous key and state
 * move to `backups/replaced-*`. The caller must hold the state folder's lock. After a crash, the next call resumes.
 */
export function applyStagedBackup({ stateDir, keystore, passwordFile }: NodeFiles): void {
  const work = join(stateDir, BACKUPS_FOLDER);
  if (!existsSync(work)) return;
  for (const name of readdirSync(work))
    if (name.startsWith(DRAFT_PREFIX)) rmSync(join(work, name), { recursive: true, force: true });
  const [waiting, arriving] = [join(work, WAITING), join(work, ARRIVING)];
  const keyFiles = Object.entries({
    [KEYSTORE_ENTRY]: keystore,
    ...(passwordFile && { [PASSWORD_ENTRY]: passwordFile }),
  });
  if (existsSync(waiting) && !existsSync(arriving)) {
    const replaced = join(work, `replaced-${Math.floor(statSync(waiting).mtimeMs)}`);
    mkdirSync(dirname(join(replaced, KEYSTORE_ENTRY)), { recursive: true, mode: 0o700 });
    for (const [name, path] of keyFiles) if (existsSync(path)) copyFileSync(path, join(replaced, name));
    moveState(stateDir, replaced);
    renameSync(waiting, arriving);
  }
  if (!existsSync(arriving)) return;
  for (const [name, path] of keyFiles) {
    if (!existsSync(join(arriving, name))) continue;
    const content = readFileSync(join(arriving, name));
    // Skip the write if the content is unchanged, because the key file may be read-only.
    if (!existsSync(path) || !content.equals(readFileSync(path)))
      writeFileSync(path, content, { mode: 0o600, flush: true });
  }
  moveState(arriving, stateDir);
  rmSync(arriving, { recursive: true });
}

function moveState(from: string, to: string): void {
  for (const name of readdirSync(from))
    if (STATE_ENTRY_PATTERN.test(name)) renameSync(join(from, name), join(to, name));
}
