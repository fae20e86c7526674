/**
 * Encryption with a password in the format of age (age-encryption.org/v1), so that `age --decrypt` opens a backup too. The
 * payload is a row of chunks, each authenticated with its position and with whether it is the last.
 */
import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  hkdfSync,
  randomBytes,
  scryptSync,
  timingSafeEqual,
} from "node:crypto";
import { createReadStream } from "node:fs";
import { buffer } from "node:stream/consumers";
import { DekuperError } from "@dekuper/protocol";

const VERSION = "age-encryption.org/v1";
/** One scrypt stanza with its salt, work factor and wrapped key, and then the header's MAC. */
const HEADER = /^(age-encryption\.org\/v1\n-> scrypt (\S{22}) ([1-9]\d?)\n(\S{43})\n---) (\S{43})\n/;
const MAX_HEADER_BYTES = 256;
/** age's own default, which takes 256 MiB and about a second. */
const WORK_FACTOR = 18;
/** Limits the memory that a damaged header can ask for, to 1 GiB. */
const MAX_WORK_FACTOR = 20;
const CHUNK_BYTES = 64 * 1024;
const TAG_BYTES = 16;
const NONCE_BYTES = 16;
const CIPHER = "chacha20-poly1305";

const readStart = (file: string): Promise<Buffer> =>
  buffer(createReadStream(file, { end: MAX_HEADER_BYTES }));

/** Returns false for a file that cannot be read, so that its reader reports that. */
export const isEncrypted = (file: string): Promise<boolean> =>
  readStart(file).then(
    (start) => start.toString("latin1").startsWith(`${VERSION}\n`),
    () => false,
  );

export async function* encrypt(
  plain: AsyncIterable<Uint8Array>,
  password: string,
  workFactor = WORK_FACTOR,
): AsyncGenerator<Buffer> {
  const [fileKey, salt, nonce] = [randomBytes(16), randomBytes(16), randomBytes(NONCE_BYTES)];
  const wrapped = seal(wrappingKey(password, salt, workFactor), chunkNonce(0, false), fileKey);
  const header = `${VERSION}\n-> scrypt ${base64(salt)} ${workFactor}\n${base64(wrapped)}\n---`;
  yield Buffer.concat([Buffer.from(`${header} ${base64(macOf(fileKey, header))}\n`), nonce]);
  const key = derive(fileKey, nonce, "payload");
  for await (const chunk of chunksOf(plain, CHUNK_BYTES)) yield seal(key, chunk.nonce, chunk.bytes);
}

/** Yields only authenticated bytes. Throws `KEYSTORE_INVALID` for a wrong password, and a plain error for damage. */
export async function* decrypt(file: string, password: string): AsyncGenerator<Buffer> {
  const start = await readStart(file);
  const [whole, header = "", salt = "", factor, wrapped = "", mac = ""] =
    HEADER.exec(start.toString("latin1")) ?? [];
  if (whole === undefined || Number(factor) > MAX_WORK_FACTOR)
    throw new Error("it is damaged, or not encrypted with a password; try `age --decrypt` on it");
  const decode = (text: string): Buffer => Buffer.from(text, "base64");
  const fileKey = open(
    wrappingKey(password, decode(salt), Number(factor)),
    chunkNonce(0, false),
    decode(wrapped),
  );
  if (fileKey === undefined)
    throw new DekuperError("KEYSTORE_INVALID", `The password does not open ${file}.`, {
      hint: "Nothing was changed. Give the password with which the backup was made.",
    });
  if (!timingSafeEqual(Buffer.from(base64(macOf(fileKey, header))), Buffer.from(mac, "latin1")))
    throw new Error("its header is damaged");
  const payloadAt = whole.length + NONCE_BYTES;
  const key = derive(fileKey, start.subarray(whole.length, payloadAt), "payload");
  const payload = createReadStream(file, { start: payloadAt });
  for await (const { nonce, bytes } of chunksOf(payload, CHUNK_BYTES + TAG_BYTES)) {
    const plain = open(key, nonce, bytes);
    if (plain === undefined) throw new Error("it is damaged or incomplete");
    yield plain;
  }
}

/** Holds each chunk back until a byte follows it, because the last one has another nonce. */
async function* chunksOf(
  source: AsyncIterable<Uint8Array>,
  size: number,
): AsyncGenerator<{ nonce: Buffer; bytes: Buffer }> {
  let [rest, index] = [Buffer.alloc(0), 0];
  for await (const part of source) {
    rest = Buffer.concat([rest, part]);
    for (; rest.length > size; rest = rest.subarray(size))
      yield { nonce: chunkNonce(index++, false), bytes: rest.subarray(0, size) };
  }
  yield { nonce: chunkNonce(index, true), bytes: rest };
}

function chunkNonce(index: number, isLast: boolean): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeUIntBE(index, 5, 6);
  nonce[11] = Number(isLast);
  return nonce;
}

function seal(key: Buffer, nonce: Buffer, plain: Buffer): Buffer {
  const cipher = createCipheriv(CIPHER, key, nonce, { authTagLength: TAG_BYTES });
  return Buffer.concat([cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
}

function open(key: Buffer, nonce: Buffer, sealed: Buffer): Buffer | undefined {
  try {
    const decipher = createDecipheriv(CIPHER, key, nonce, { authTagLength: TAG_BYTES });
    decipher.setAuthTag(sealed.subarray(-TAG_BYTES));
    return Buffer.concat([decipher.update(sealed.subarray(0, -TAG_BYTES)), decipher.final()]);
  } catch {
    return undefined;
  }
}

function wrappingKey(password: string, salt: Buffer, workFactor: number): Buffer {
  const N = 2 ** workFactor;
  const labelled = Buffer.concat([Buffer.from(`${VERSION}/scrypt`), salt]);
  return scryptSync(password, labelled, 32, { N, r: 8, p: 1, maxmem: 2_048 * N + 2 ** 20 });
}

const derive = (fileKey: Buffer, salt: Buffer, purpose: string): Buffer =>
  Buffer.from(hkdfSync("sha256", fileKey, salt, purpose, 32));

const macOf = (fileKey: Buffer, header: string): Buffer =>
  createHmac("sha256", derive(fileKey, Buffer.alloc(0), "header"))
    .update(header)
    .digest();

const base64 = (bytes: Buffer): string => bytes.toString("base64").replace(/=+$/, "");
