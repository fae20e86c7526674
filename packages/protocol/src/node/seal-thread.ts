/** A worker thread that encrypts and decrypts chunks. Its output is identical to `TaskKey`'s, but it reuses its buffers. */
import { createCipheriv, createDecipheriv, createHash, createHmac, hkdfSync } from "node:crypto";
import { closeSync, openSync, readSync } from "node:fs";
import { parentPort } from "node:worker_threads";
import { openPart } from "../sealed/open-part.ts";
import {
  CHUNK_FORMAT_VERSION,
  KEY_BYTES,
  MAX_PART_BYTES,
  NONCE_BYTES,
  OVERHEAD_BYTES,
  SUBKEY_NAMES,
} from "../sealed/part-format.ts";

/** A request to read these file ranges and encrypt them as one chunk. */
export interface EncryptRequest {
  readonly seed: Uint8Array;
  readonly salt: Uint8Array;
  readonly pieces: readonly { readonly path: string; readonly offset: number; readonly length: number }[];
  /** The output buffer for the ciphertext. */
  readonly memory: Uint8Array;
}

/** A request to decrypt a chunk in place. */
export interface DecryptRequest {
  readonly dataKey: Uint8Array;
  readonly sealed: Uint8Array;
}

/** The thread's reply. `name` and `plain` are the digests of the ciphertext and the plaintext, in hex without `0x`. */
export type CryptoThreadReply =
  | { readonly kind: "sealed"; readonly name: string; readonly plain: string; readonly size: number }
  | { readonly kind: "opened" }
  | { readonly kind: "changed" }
  | { readonly kind: "failed"; readonly message: string };

/** How many bytes are encrypted per step, chosen to fit in the CPU cache. */
const CIPHER_STEP_BYTES = 128 * 1024;
const plaintextBuffer = Buffer.allocUnsafeSlow(MAX_PART_BYTES);

parentPort?.on("message", (work: EncryptRequest | DecryptRequest) =>
  parentPort?.postMessage(handleRequest(work)),
);

function handleRequest(work: EncryptRequest | DecryptRequest): CryptoThreadReply {
  try {
    if ("dataKey" in work) {
      openPart(createDecipheriv, work.dataKey, work.sealed, work.sealed);
      return { kind: "opened" };
    }
    const plain = readFileRanges(work.pieces);
    return plain === undefined ? { kind: "changed" } : encryptChunk(plain, work);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return { kind: "changed" };
    return { kind: "failed", message: (error as Error).message };
  }
}

/** Reads the file ranges into the reusable buffer. Returns undefined if a file has shrunk. */
function readFileRanges(pieces: EncryptRequest["pieces"]): Buffer | undefined {
  let filled = 0;
  for (const { path, offset, length } of pieces) {
    const file = openSync(path, "r");
    try {
      for (let at = 0; at < length;) {
        const bytes = readSync(file, plaintextBuffer, filled, length - at, offset + at);
        if (bytes === 0) return undefined;
        at += bytes;
        filled += bytes;
      }
    } finally {
      closeSync(file);
    }
  }
  return plaintextBuffer.subarray(0, filled);
}

function encryptChunk(plain: Buffer, { seed, salt, memory }: EncryptRequest): CryptoThreadReply {
  const subkey = (name: string) => Buffer.from(hkdfSync("sha256", seed, salt, name, KEY_BYTES));
  const digest = createHash("sha256").update(plain).digest();
  const label = createHmac("sha256", subkey(SUBKEY_NAMES.labels)).update(digest).digest();
  const head = Buffer.concat([Buffer.of(CHUNK_FORMAT_VERSION), salt, label]);
  const cipher = createCipheriv("aes-256-gcm", subkey(SUBKEY_NAMES.data), label.subarray(0, NONCE_BYTES));
  cipher.setAAD(head);
  const hash = createHash("sha256");
  let at = 0;
  const give = (bytes: Buffer) => {
    hash.update(bytes);
    memory.set(bytes, at);
    at += bytes.length;
  };
  give(head);
  for (let from = 0; from < plain.length; from += CIPHER_STEP_BYTES)
    give(cipher.update(plain.subarray(from, from + CIPHER_STEP_BYTES)));
  give(cipher.final());
  give(cipher.getAuthTag());
  return {
    kind: "sealed",
    name: hash.digest("hex"),
    plain: digest.toString("hex"),
    size: plain.length + OVERHEAD_BYTES,
  };
}
