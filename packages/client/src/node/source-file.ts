import { closeSync, constants, openSync, readSync, type Stats } from "node:fs";
import { open, stat } from "node:fs/promises";
import { basename } from "node:path";
import { DekuperError, MAX_PART_BYTES, msg, type SourceFile, subject } from "@dekuper/protocol";

/** Files below this size are read synchronously, which is faster for many small files. */
const SMALL_FILE_BYTES = 64 * 1024;
/** Minimum size for treating a file as sparse. A file that occupies less than its size has holes, unless it is compressed. */
const MIN_SPARSE_BYTES = 2 ** 20;
/** Unit of `Stats.blocks`, in bytes. */
const BLOCK_BYTES = 512;
/** The coarsest timestamp resolution of file systems, in milliseconds. A newer file can change again and keep its timestamp. */
const TIMESTAMP_RESOLUTION_MS = 2_000;
const zeros = Buffer.alloc(MAX_PART_BYTES);
/** Number of bytes to search for the end of a script's first line. */
const FIRST_LINE_BYTES = 256;

/** Wraps a file on disk as a `SourceFile`. Reads stop at the size in `facts`, even if the file has grown since. */
export function sourceFileFromDisk(
  absolute: string,
  path: string,
  facts: Pick<Stats, "size" | "mode" | "mtimeMs" | "blocks"> & Partial<Pick<Stats, "ctimeMs" | "ino">>,
): SourceFile {
  const { size, mode, mtimeMs, blocks, ino, ctimeMs = Number.POSITIVE_INFINITY } = facts;
  const isSettled = Date.now() - ctimeMs > TIMESTAMP_RESOLUTION_MS;
  const room = Math.min(size, blocks * BLOCK_BYTES);
  const isSparse = size >= MIN_SPARSE_BYTES && room < size;
  return {
    path,
    onDisk: absolute,
    // `join` builds a flat string, which takes far less memory than a chain of concatenations.
    ...(isSettled && { version: absolute + ["", `${ino}`, size, mtimeMs, ctimeMs].join(" ") }),
    size,
    mode: mode & 0o777,
    mtime: Math.max(0, Math.floor(mtimeMs)),
    read: (offset, length) => {
      const wanted = Math.min(length, size - offset);
      return size < SMALL_FILE_BYTES && offset === 0
        ? readFirstBytesSync(absolute, wanted)
        : readRange(absolute, offset, wanted);
    },
    ...(size > MAX_PART_BYTES && { isRewritten: () => isRewritten(absolute, size, mtimeMs) }),
    ...(isSparse && {
      room,
      isHole: (offset: number, length: number) =>
        isZeroRange(absolute, offset, length).catch(async () =>
          isZeros(await readRange(absolute, offset, length), length),
        ),
    }),
  };
}

async function isRewritten(path: string, size: number, mtimeMs: number): Promise<boolean> {
  const now = await stat(path);
  return now.mtimeMs !== mtimeMs && now.size <= size;
}

const isZeros = (bytes: Uint8Array, length: number) => zeros.subarray(0, length).equals(bytes);

/** `O_DIRECT` reads need page-aligned memory, which a resizable `ArrayBuffer` provides. */
const pageAlignedBuffer = new Uint8Array(new ArrayBuffer(MAX_PART_BYTES, { maxByteLength: MAX_PART_BYTES }));

/**
 * Tells whether a range of a file is all zeros. Node.js cannot seek to holes, so they are read with `O_DIRECT`, which is
 * 20 times faster than through the page cache. Not all file systems support it.
 */
async function isZeroRange(path: string, offset: number, length: number): Promise<boolean> {
  const file = await open(path, constants.O_RDONLY | constants.O_DIRECT);
  try {
    // Check the first bytes first, since they reveal most chunks that contain data.
    for (const wanted of [Math.min(SMALL_FILE_BYTES, length), length])
      if (
        !isZeros(
          pageAlignedBuffer.subarray(0, readSync(file.fd, pageAlignedBuffer, 0, wanted, offset)),
          wanted,
        )
      )
        return false;
    return true;
  } finally {
    await file.close();
  }
}

/** Reads the first bytes of a small file. */
export function readFirstBytesSync(path: string, length: number): Uint8Array {
  const file = openSync(path, "r");
  try {
    const bytes = Buffer.allocUnsafe(length);
    return bytes.subarray(0, readSync(file, bytes, 0, length, 0));
  } finally {
    closeSync(file);
  }
}

async function readRange(path: string, offset: number, length: number): Promise<Uint8Array> {
  const file = await open(path, "r");
  try {
    const bytes = Buffer.allocUnsafeSlow(length);
    let filled = 0;
    while (filled < length) {
      const { bytesRead } = await file.read(bytes, filled, length - filled, offset + filled);
      if (bytesRead === 0) break;
      filled += bytesRead;
    }
    return bytes.subarray(0, filled);
  } finally {
    await file.close();
  }
}

/**
 * Returns the mode of a file, and makes scripts executable: Windows has no such permission, and downloads
 * lose it. Throws if the command uses a shell script with Windows line ends, which no Linux shell can read.
 */
export async function scriptMode(path: string, { mode, size }: Stats, isNamed: boolean): Promise<number> {
  const isShell = /\.(sh|bash|sbatch|slurm)$/i.test(path);
  if (size === 0 || !(isShell || isNamed)) return mode;
  const [line = ""] = Buffer.from(await readRange(path, 0, FIRST_LINE_BYTES))
    .toString("latin1")
    .split("\n");
  const isScript = line.startsWith("#!");
  if (isNamed && line.endsWith("\r") && (isShell || /^#!.*\b(ba|da|z)?sh\b/.test(line)))
    throw new DekuperError(
      "PATH_INVALID",
      msg`${subject("inputs")}${basename(path)} has Windows line ends, which no shell reads.`,
      {
        details: { field: "inputs", path },
        hint: `Save it with Unix line ends, or run: sed -i 's/\\r$//' ${basename(path)}`,
      },
    );
  // Grant execute permission wherever read permission is set.
  return isScript || isShell ? mode | ((mode & 0o444) >> 2) : mode;
}
