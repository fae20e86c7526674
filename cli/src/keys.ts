import { existsSync, globSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { SpendingKey } from "@dekuper/client/internal";
import { type Address, DekuperError, type Hex } from "@dekuper/protocol";
import { decodeText } from "@dekuper/protocol/internal";
import { configFolder } from "./folders.ts";
import type { FoundNetwork } from "./network-file.ts";
import { askPassword } from "./output/prompt.ts";
import type { Terminal } from "./output/terminal.ts";
import { writeWhole } from "./write-whole.ts";

/** Where a key may come from, and who can be asked for a password. */
export interface KeySources {
  /** `--key`. */
  readonly file: string | undefined;
  readonly env: NodeJS.ProcessEnv;
  readonly out: Terminal;
  readonly signal: AbortSignal;
}

/** Where this user's spending key lies. */
export function spendingKeyFile(env: NodeJS.ProcessEnv): string {
  return join(configFolder(env), "spending-key");
}

/** Where a key lies after it was replaced. Its runs and volumes still count as the account's. */
export function formerKeyFile(env: NodeJS.ProcessEnv, account: Address): string {
  return join(configFolder(env), "former-keys", account);
}

/** Returns the keys that this user has replaced. */
export function formerKeys(env: NodeJS.ProcessEnv): Promise<SpendingKey[]> {
  const files = globSync("former-keys/0x*", { cwd: configFolder(env) }).filter(
    (name) => !name.endsWith(".draft"),
  );
  return Promise.all(
    files
      .sort()
      .map(async (name) =>
        (await import("@dekuper/client/internal")).readKeyFile(await readText(join(configFolder(env), name))),
      ),
  );
}

/** The key that `--key` or `DEKUPER_KEY` gives; undefined if neither does. */
export async function givenKey({ file, env, out, signal }: KeySources): Promise<SpendingKey | undefined> {
  const named = file ?? (env.DEKUPER_KEY || undefined);
  if (named === undefined) return undefined;
  // A CI service gives a secret as a variable, so that may hold the text of a key's file.
  if (file === undefined && /\bkey:\s*0x/i.test(named))
    return (await import("@dekuper/client/internal")).readKeyFile(named);
  return (file === undefined ? await rawKey(named) : undefined) ?? readKey(named, { env, out, signal });
}

/**
 * The key that pays for runs: a given one, the consumer's of a local network, or this user's own, which is made at its first
 * use. Warns if anybody can compute it.
 */
export async function openSpendingKey(sources: KeySources, found: FoundNetwork): Promise<SpendingKey> {
  const key = await findSpendingKey(sources, found);
  if ((await import("@dekuper/client/internal")).isKeyOfEmptySignature(key))
    sources.out.warn(
      `Anybody can compute the key of ${key.account.address}: it was made from a contract wallet's empty signature. ` +
        "Send no money to it. Replace it in the app, or with `dekuper account key --rotate`.",
    );
  return key;
}

async function findSpendingKey(sources: KeySources, found: FoundNetwork): Promise<SpendingKey> {
  const given = await givenKey(sources);
  if (given !== undefined) return given;
  const { newSpendingKey, readKeyFile, spendingKeyOf, writeKeyFile } = await import(
    "@dekuper/client/internal"
  );
  if (found.burnerKey !== undefined) return spendingKeyOf(found.burnerKey);
  const path = spendingKeyFile(sources.env);
  if (existsSync(path)) return readKeyFile(await readText(path));
  const key = newSpendingKey();
  writeWhole(path, writeKeyFile(key));
  sources.out.note(`Created your spending key: ${path}. Keep a copy of it.`);
  return key;
}

/** A private key as wallets export it: 64 hex digits. Undefined: the text is something else. */
async function rawKey(text: string): Promise<SpendingKey | undefined> {
  const [, digits] = /^(?:0x)?([0-9a-f]{64})$/i.exec(text.trim()) ?? [];
  return digits === undefined
    ? undefined
    : (await import("@dekuper/client/internal")).spendingKeyOf(`0x${digits}`);
}

/**
 * Reads a key from a file: a spending key's, a bare private key, or an encrypted keystore (its password is in the file
 * `DEKUPER_PASSWORD_FILE`, or it is asked).
 */
export async function readKey(
  path: string,
  { env, out, signal }: Omit<KeySources, "file">,
): Promise<SpendingKey> {
  const text = await readText(path);
  const { readKeyFile, spendingKeyOf } = await import("@dekuper/client/internal");
  const raw = await rawKey(text);
  if (raw !== undefined) return raw;
  const isKeystore = text.trimStart().startsWith("{");
  if (!isKeystore && !/^(key|account|version):/im.test(text))
    throw new DekuperError("KEYSTORE_INVALID", `${path} holds no key.`, {
      hint: "Give a file with 64 hex digits, a spending key's file, or an encrypted keystore.",
    });
  if (!isKeystore) return readKeyFile(text);
  const { readKeystore, Secret } = await import("@dekuper/protocol/node");
  const passwordFile = env.DEKUPER_PASSWORD_FILE || undefined;
  const password =
    passwordFile === undefined
      ? await askPassword(out, `Password of ${path}:`, signal)
      : (await readBytes(passwordFile)).toString().replace(/\r?\n$/, "");
  return spendingKeyOf((await readKeystore(path, new Secret(password))).reveal() as Hex);
}

async function readText(path: string): Promise<string> {
  return decodeText(await readBytes(path));
}

/** A password is taken byte for byte, because a keystore may have been encrypted with the file's byte order mark. */
async function readBytes(path: string): Promise<Buffer> {
  try {
    return await readFile(path);
  } catch (cause) {
    throw new DekuperError("KEYSTORE_INVALID", `The file ${path} cannot be read.`, {
      details: { path },
      cause,
    });
  }
}
