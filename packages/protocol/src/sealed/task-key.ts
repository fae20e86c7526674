import { hkdf } from "@noble/hashes/hkdf.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, type Hex, hexToBytes } from "viem";
import type { Digest } from "../base/digest.ts";
import { DekuperError } from "../base/errors.ts";
import { openPart } from "./open-part.ts";
import {
  CHUNK_FORMAT_VERSION,
  HEADER_BYTES,
  KEY_BYTES,
  MAX_PART_BYTES,
  NONCE_BYTES,
  OVERHEAD_BYTES,
  SUBKEY_NAMES,
} from "./part-format.ts";

export { MAX_PART_BYTES, MAX_SEALED_BYTES, sealedSize } from "./part-format.ts";

const textEncoder = new TextEncoder();

type SubtleKey = Awaited<ReturnType<typeof crypto.subtle.importKey>>;

interface Subkeys {
  readonly data: SubtleKey;
  readonly rawData: Uint8Array;
  readonly labels: SubtleKey;
}

/** An encrypted chunk, as it is sent and stored. `name` is the SHA-256 of `bytes`. */
export interface SealedPart {
  readonly name: Digest;
  readonly bytes: Uint8Array;
  /** sha-256 of the plain data. It does not depend on the key. */
  readonly plain: Digest;
}

/**
 * The key that encrypts everything a node stores for one task. The consumer derives it from the spending key, and gives it
 * to the node that runs the task. The salt is public: it is in the header of every encrypted chunk.
 *
 * An encrypted chunk is `0x01 || salt (32) || label (32) || AES-256-GCM || tag (16)`. The label is an HMAC of the
 * plaintext's SHA-256, and its first 12 bytes are the nonce. The same data therefore always yields the same chunk, which
 * is stored and sent only once.
 */
export class TaskKey {
  readonly salt: Hex;
  /** The secret. It is a `#private` field, so that it appears neither in logs nor in JSON. */
  readonly #seed: Uint8Array;
  #subkeys: Promise<Subkeys> | undefined;

  /** `seed` is secret and `salt` is public. Both are 32 bytes long. */
  constructor(seed: Uint8Array, salt: Hex) {
    if (seed.length !== KEY_BYTES)
      throw new DekuperError("TASK_KEY_INVALID", `A task key has ${KEY_BYTES} bytes, got ${seed.length}.`);
    this.#seed = seed.slice();
    this.salt = bytesToHex(hexToBytes(salt, { size: KEY_BYTES }));
  }

  /** Returns the secret, to hand it to a node. */
  reveal(): Uint8Array {
    return this.#seed.slice();
  }

  /** Encrypts one chunk of at most `MAX_PART_BYTES`. */
  seal(plain: Uint8Array): Promise<SealedPart> {
    return this.sealAs(undefined, plain);
  }

  /**
   * @internal Like `seal`, but derives the label from `identity` if there is one. Never release two different chunks with
   * the same identity: they share a nonce.
   */
  async sealAs(identity: Uint8Array | undefined, plain: Uint8Array): Promise<SealedPart> {
    if (plain.length > MAX_PART_BYTES)
      throw new DekuperError(
        "INTERNAL",
        `A part has ${plain.length} bytes, at most ${MAX_PART_BYTES} are allowed.`,
      );
    const { data, labels } = await this.subkeys();
    const digest = await hashOf(plain);
    const label = new Uint8Array(
      await crypto.subtle.sign("HMAC", labels, toUnsharedBytes(identity ?? digest)),
    );
    const head = Uint8Array.of(CHUNK_FORMAT_VERSION, ...hexToBytes(this.salt), ...label);
    const sealed = await crypto.subtle.encrypt(
      { name: "AES-GCM", iv: label.slice(0, NONCE_BYTES), additionalData: head },
      data,
      toUnsharedBytes(plain),
    );
    const bytes = new Uint8Array(HEADER_BYTES + sealed.byteLength);
    bytes.set(head);
    bytes.set(new Uint8Array(sealed), HEADER_BYTES);
    return { name: await chunkDigest(bytes), bytes, plain: bytesToHex(digest) };
  }

  /**
   * Decrypts a chunk. Throws `BLOB_CORRUPT` if it was encrypted with another key or has been altered.
   * @param memory An optional output buffer. It must be at least as large as `sealed`, and may be the same buffer.
   */
  async open(sealed: Uint8Array, memory?: Uint8Array): Promise<Uint8Array> {
    if (sealed.length < OVERHEAD_BYTES) throw corruptChunkError("it was cut");
    if (sealedSalt(sealed) !== this.salt) throw corruptChunkError("it was not sealed under this task's key");
    const { data, rawData } = await this.subkeys();
    const head = sealed.slice(0, HEADER_BYTES);
    const iv = head.slice(1 + KEY_BYTES, 1 + KEY_BYTES + NONCE_BYTES);
    try {
      if (nodeCrypto !== undefined && memory !== undefined)
        return openPart(nodeCrypto.createDecipheriv, rawData, sealed, memory);
      const plain = await crypto.subtle.decrypt(
        { name: "AES-GCM", iv, additionalData: head },
        data,
        toUnsharedBytes(sealed.subarray(HEADER_BYTES)),
      );
      return new Uint8Array(plain);
    } catch {
      throw corruptChunkError("it was changed or cut");
    }
  }

  /** Returns the raw AES key, for worker threads that decrypt chunks. */
  async dataKey(): Promise<Uint8Array> {
    return (await this.subkeys()).rawData;
  }

  private subkeys(): Promise<Subkeys> {
    this.#subkeys ??= this.derive();
    return this.#subkeys;
  }

  private async derive(): Promise<Subkeys> {
    const derived = (name: string) =>
      toUnsharedBytes(hkdf(sha256, this.#seed, hexToBytes(this.salt), textEncoder.encode(name), KEY_BYTES));
    const rawData = derived(SUBKEY_NAMES.data);
    const hmac = { name: "HMAC", hash: "SHA-256" };
    const [data, labels] = await Promise.all([
      crypto.subtle.importKey("raw", rawData, "AES-GCM", false, ["encrypt", "decrypt"]),
      crypto.subtle.importKey("raw", derived(SUBKEY_NAMES.labels), hmac, false, ["sign"]),
    ]);
    return { data, rawData, labels };
  }
}

/** Returns the key salt from an encrypted chunk's header, or undefined if the bytes are not such a chunk. */
export function sealedSalt(part: Uint8Array): Hex | undefined {
  if (part.length < HEADER_BYTES || part[0] !== CHUNK_FORMAT_VERSION) return undefined;
  return bytesToHex(part.subarray(1, 1 + KEY_BYTES));
}

/** Verifies that a chunk hashes to the digest `name`. Rejects with `BLOB_CORRUPT` otherwise. */
export async function requireName(name: Digest, bytes: Uint8Array): Promise<void> {
  if ((await chunkDigest(bytes)) !== name) throw corruptChunkError(`it is not ${name}`);
}

async function chunkDigest(bytes: Uint8Array): Promise<Digest> {
  return bytesToHex(await hashOf(bytes));
}

/** Node's crypto module, if available. WebCrypto copies its input first, which takes as long as the operation itself. */
const nodeCrypto = globalThis.process?.getBuiltinModule?.("node:crypto");
export async function hashOf(bytes: Uint8Array): Promise<Uint8Array> {
  if (nodeCrypto !== undefined) return nodeCrypto.createHash("sha256").update(bytes).digest();
  return new Uint8Array(await crypto.subtle.digest("SHA-256", toUnsharedBytes(bytes)));
}

/** WebCrypto's types require memory that no other thread shares. */
function toUnsharedBytes(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  return bytes.buffer instanceof ArrayBuffer ? (bytes as Uint8Array<ArrayBuffer>) : Uint8Array.from(bytes);
}

function corruptChunkError(why: string): DekuperError {
  return new DekuperError("BLOB_CORRUPT", `A sealed part cannot be used: ${why}.`);
}
