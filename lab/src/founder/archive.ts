/** A lab's backup: a tar archive of its folder with the chain as exported blocks, and a manifest with every file's digest. */
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { createReadStream, mkdirSync, rmSync } from "node:fs";
import { open, readdir, rename, rm, writeFile } from "node:fs/promises";
import { join, relative } from "node:path";
import type { Readable, Writable } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import type { RecordFormat } from "@dekuper/client/internal/storage";
import { readRecord, writeRecord } from "@dekuper/client/node/internal/storage";
import { LAB_BACKUP_MANIFEST } from "@dekuper/project/secrets";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import type { Head } from "../chain/geth.ts";
import { decrypt, encrypt } from "./age.ts";
import { labsFolder } from "./lab-folder.ts";

export const BLOCKS_FILE = "blocks.rlp.gz";

export interface BackupFacts {
  /** Unix seconds. */
  readonly createdAt: number;
  /** The last block of an embedded chain. */
  readonly head?: Pick<Head, "number" | "hash"> | undefined;
}

const MANIFEST_FORMAT: RecordFormat<BackupFacts & { readonly sha256: Record<string, string> }> = {
  name: "manifest of a lab's backup",
  version: 1,
  fields: { createdAt: "number", head: "object?", sha256: "object" },
};

/** Returns an empty, private folder on the labs' file system. The caller holds `lockLabs`. */
export function stagingFolder(env: NodeJS.ProcessEnv): Disposable & { readonly path: string } {
  const path = join(labsFolder(env), ".staging");
  const remove = () => rmSync(path, { recursive: true, force: true });
  remove();
  mkdirSync(path, { recursive: true, mode: 0o700 });
  return { path, [Symbol.dispose]: remove };
}

/** `file` appears only when it is complete, and only its owner can read it. With a `password`, no plain byte reaches it. */
export async function pack(
  folder: string,
  file: string,
  facts: BackupFacts,
  signal: AbortSignal,
  password?: string,
): Promise<void> {
  writeRecord(MANIFEST_FORMAT, join(folder, LAB_BACKUP_MANIFEST), {
    ...facts,
    sha256: await digestsIn(folder, signal),
  });
  // Uploads recognize a backup by its first entry, and leave it out.
  const entries = [...new Set([LAB_BACKUP_MANIFEST, ...(await readdir(folder))])].map((name) => `./${name}`);
  const draft = `${file}.${process.pid}.draft`;
  try {
    await using written = await open(draft, "wx", 0o600);
    const create = (to: string): string[] => ["--create", "--file", to, "--directory", folder, ...entries];
    if (password === undefined) await tar(create(draft), signal);
    else await tar(create("-"), signal, ({ stdout }) => writeFile(written, encrypt(stdout, password)));
    await written.sync();
    await rename(draft, file);
  } catch (cause) {
    await rm(draft, { force: true });
    throw new DekuperError("PATH_INVALID", `${file} cannot be written: ${(cause as Error).message}`, {
      hint: "Choose a folder that has room, and that you may write to.",
      cause,
    });
  }
}

/** Throws unless `folder` then holds exactly what was packed. */
export async function unpack(
  file: string,
  folder: string,
  signal: AbortSignal,
  password?: string,
): Promise<BackupFacts> {
  const extract = ["--extract", "--no-same-owner", "--no-overwrite-dir", "--directory", folder, "--file"];
  await (password === undefined
    ? tar([...extract, file], signal)
    : // With --ignore-zeros, tar reads to the end, where the last chunk shows that none is missing.
      tar([...extract, "-", "--ignore-zeros"], signal, ({ stdin }) =>
        pipeline(decrypt(file, password), stdin),
      )
  ).catch((error: Error) => {
    throw isDekuperError(error) ? error : unusableBackup(file, error.message);
  });
  const manifest = readRecord(MANIFEST_FORMAT, join(folder, LAB_BACKUP_MANIFEST));
  if (manifest === undefined) throw unusableBackup(file, "it is not a whole backup of a lab");
  await rm(join(folder, LAB_BACKUP_MANIFEST));
  const { sha256, ...facts } = manifest;
  const found = await digestsIn(folder, signal);
  const wrong = Object.keys({ ...sha256, ...found }).find(
    (path) => !found[path] || found[path] !== sha256[path],
  );
  if (wrong !== undefined) throw unusableBackup(file, `its ${JSON.stringify(wrong)} is damaged`);
  return facts;
}

export const unusableBackup = (file: string, why: string): DekuperError =>
  new DekuperError("STATE_DAMAGED", `${file} cannot be restored: ${why}.`, {
    hint: "Nothing was changed. Give a file that `dekuper market backup` wrote.",
  });

/** Anything but a regular file has an empty digest. */
async function digestsIn(folder: string, signal: AbortSignal): Promise<Record<string, string>> {
  const digests: Record<string, string> = {};
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (!entry.isDirectory())
      digests[relative(folder, path)] = entry.isFile() ? await digestOf(path, signal) : "";
  }
  return digests;
}

async function digestOf(path: string, signal: AbortSignal): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of createReadStream(path, { signal, highWaterMark: 2 ** 20 })) hash.update(chunk);
  return hash.digest("hex");
}

/** `transfer` feeds or reads the archive. It returns only once tar has ended, so that the caller can delete its folder. */
async function tar(
  args: readonly string[],
  signal: AbortSignal,
  transfer?: (streams: { stdin: Writable; stdout: Readable }) => Promise<void>,
): Promise<void> {
  const child = spawn("tar", ["--force-local", ...args], { signal, env: { PATH: process.env.PATH } });
  const ended = Promise.all([once(child, "close"), text(child.stderr)]);
  let failure: NodeJS.ErrnoException | undefined;
  const transferred = transfer?.(child).catch((error: Error) => {
    failure = error;
    child.stdout.destroy();
    child.kill();
  });
  const [[[code], log]] = await Promise.all([ended, transferred]);
  // If tar has given up first, its own message says why.
  const isConsequence = log !== "" && /^(EPIPE|ERR_STREAM_\w+)$/.test(failure?.code ?? "");
  if (failure !== undefined && !isConsequence) throw failure;
  if (failure !== undefined || code !== 0)
    throw new Error(log.split("\n")[0] || `tar has ended with ${code}`);
}
