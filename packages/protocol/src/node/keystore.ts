import { pbkdf2, randomBytes, type ScryptOptions, scrypt } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";
import { promisify } from "node:util";
import * as Ox from "ox/Keystore";
import { bytesToHex, type Hex, hexToBytes } from "viem";
import { privateKeyToAddress } from "viem/accounts";
import { z } from "zod";
import { tryParseJson } from "../base/canonical-json.ts";
import { DekuperError } from "../base/errors.ts";
import { decodeFile } from "../base/text.ts";
import { Secret } from "./secret.ts";

const nativeScrypt = promisify<string, Buffer, number, ScryptOptions, Buffer>(scrypt);
const nativePbkdf2 = promisify(pbkdf2);

const hexSchema = z.string().regex(/^(?:[0-9a-fA-F]{2})+$/);
const cipherSchema = z.object({
  cipher: z.literal("aes-128-ctr"),
  ciphertext: hexSchema,
  cipherparams: z.object({ iv: hexSchema.length(32) }),
  mac: hexSchema.length(64),
});
const scryptCipherSchema = cipherSchema.extend({
  kdf: z.literal("scrypt"),
  // These limits keep a malicious file from using up the memory: it takes n x r x 128 bytes, at most 1 GiB.
  kdfparams: z.object({
    n: z
      .int()
      .min(2)
      .max(2 ** 20),
    r: z.int().min(1).max(8),
    p: z.int().min(1).max(8),
    dklen: z.literal(32),
    salt: hexSchema,
  }),
});
const pbkdf2CipherSchema = cipherSchema.extend({
  kdf: z.literal("pbkdf2"),
  kdfparams: z.object({
    c: z.int().min(1).max(10_000_000),
    prf: z.literal("hmac-sha256"),
    dklen: z.literal(32),
    salt: hexSchema,
  }),
});
/** The Web3 Secret Storage format, version 3. The `ox` library does the cryptography, but validates no fields. */
const keystoreSchema = z.object({
  version: z.literal(3),
  id: z.string().optional(),
  address: z.string().optional(),
  crypto: z.discriminatedUnion("kdf", [scryptCipherSchema, pbkdf2CipherSchema]),
});
/** A keystore as Geth and `encryptKeystore` write it. */
export type Keystore = Omit<z.infer<typeof keystoreSchema>, "crypto"> & {
  crypto: z.infer<typeof scryptCipherSchema>;
};
type KeyDerivation =
  | Pick<z.infer<typeof scryptCipherSchema>, "kdf" | "kdfparams">
  | Pick<z.infer<typeof pbkdf2CipherSchema>, "kdf" | "kdfparams">;

/** Geth's "standard" scrypt cost. Tests and throwaway keys on a local network may use a lower cost. */
export const STANDARD_SCRYPT = { n: 262_144, r: 8, p: 1 } as const;
export const LIGHT_SCRYPT = { n: 4096, r: 8, p: 6 } as const;

/** Encrypts a private key (32 bytes, 0x hex). */
export async function encryptKeystore(
  privateKey: Secret,
  password: Secret,
  cost: { n: number; r: number; p: number } = STANDARD_SCRYPT,
): Promise<Keystore> {
  const key = hexToBytes(privateKey.reveal() as Hex, { size: 32 });
  const salt = randomBytes(32).toString("hex");
  const derivation = { kdf: "scrypt", kdfparams: { ...cost, dklen: 32, salt } } as const;
  const derived = await deriveKey(password.reveal(), derivation);
  const { id, crypto } = Ox.encrypt(key, derived, { ...derivation, iv: randomBytes(16) });
  // Tools that list keys, and `dekuper node status`, read the address without the password.
  const address = privateKeyToAddress(bytesToHex(key)).slice(2).toLowerCase();
  return { version: 3, id, address, crypto: { ...crypto, ...derivation } };
}

/** Decrypts a keystore. Throws `KEYSTORE_INVALID` if the format is unsupported or the password is wrong. */
export async function decryptKeystore(content: unknown, password: Secret): Promise<Secret> {
  const parsed = keystoreSchema.safeParse(lowercaseCryptoField(content));
  if (!parsed.success) {
    const issue = parsed.error.issues[0];
    throw new DekuperError("KEYSTORE_INVALID", `The keystore's ${issue?.path.join(".")}: ${issue?.message}.`);
  }
  const { crypto, id = "" } = parsed.data;
  // Geth takes a password's bytes as they are, and ethers normalises them first.
  for (const spelling of new Set([password.reveal(), password.reveal().normalize("NFKC")])) {
    const key = tryDecrypt({ version: 3, id, crypto }, await deriveKey(spelling, crypto));
    if (key?.length === 32) return new Secret(bytesToHex(key));
    if (key !== undefined)
      throw new DekuperError(
        "KEYSTORE_INVALID",
        `The keystore holds ${key.length} bytes, not a 32-byte key.`,
      );
  }
  throw new DekuperError("KEYSTORE_INVALID", "The password does not open the keystore.");
}

/** Writes a keystore that only its owner may read. Never overwrites a file. */
export async function writeKeystore(path: string, keystore: Keystore): Promise<void> {
  await writeFile(path, `${JSON.stringify(keystore, null, 2)}\n`, { flag: "wx", mode: 0o600, flush: true });
}

/** Reads and decrypts a keystore file. */
export async function readKeystore(path: string, password: Secret): Promise<Secret> {
  const unreadable = (why: string | undefined): DekuperError =>
    new DekuperError("KEYSTORE_INVALID", `The keystore ${path} cannot be read: ${why}.`);
  const bytes = await readFile(path).catch(({ code }: NodeJS.ErrnoException) => {
    throw unreadable(code);
  });
  // A JSON parse error would quote the file's content.
  const content = tryParseJson(decodeFile(bytes, path, "KEYSTORE_INVALID"));
  if (content === undefined) throw unreadable("not JSON");
  return decryptKeystore(content, password);
}

/** Renames the `Crypto` field to `crypto`. Some tools capitalize it, as version 1 of the format did. */
function lowercaseCryptoField(content: unknown): unknown {
  if (typeof content !== "object" || content === null || !("Crypto" in content)) return content;
  const { Crypto, ...rest } = content;
  return { crypto: Crypto, ...rest };
}

/** Returns undefined if the MAC does not match. After schema validation, `ox` has no other reason to throw. */
function tryDecrypt(keystore: Ox.Keystore, derived: Ox.Key): Uint8Array | undefined {
  try {
    return Ox.decrypt(keystore, derived, { as: "Bytes" });
  } catch {
    return undefined;
  }
}

/** Derives the key with OpenSSL, off the main thread. The scrypt of `ox` is JavaScript, and runs on it. */
async function deriveKey(password: string, { kdf, kdfparams }: KeyDerivation): Promise<Ox.Key> {
  const salt = Buffer.from(kdfparams.salt, "hex");
  if (kdf === "pbkdf2") return bytesToHex(await nativePbkdf2(password, salt, kdfparams.c, 32, "sha256"));
  const { n, r, p } = kdfparams;
  try {
    // OpenSSL requires N < 2^(16 r), which the format's own test vector (r = 1) violates.
    if (n >= 2 ** (16 * r)) return Ox.scrypt({ password, salt, n, r, p })[0];
    const maxmem = 128 * r * (n + p) + 32 * 2 ** 20;
    return bytesToHex(await nativeScrypt(password, salt, 32, { N: n, r, p, maxmem }));
  } catch (cause) {
    throw new DekuperError("KEYSTORE_INVALID", "The keystore's scrypt parameters do not work.", { cause });
  }
}
