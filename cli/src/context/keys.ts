/**
 * Finds and reads the key that a command signs with. `--key` takes precedence over `DEKUPER_KEY`, followed by a local
 * market's key, and finally the user's stored spending key, which is created on first use. Rotated keys stay on disk,
 * because nodes accept requests about a run only from the key that ordered it.
 */

import { existsSync, globSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { SpendingKey } from "@dekuper/client/internal/account";
import { type Address, DekuperError, decodeFile, type Hex } from "@dekuper/protocol";
import { configFolder } from "../base/folders.ts";
import { writePrivateFile } from "../base/private-files.ts";
import { askPassword } from "../output/prompt.ts";
import type { Terminal } from "../output/terminal.ts";
import type { FoundNetwork } from "./network-file.ts";

/** The places to look for a key, and the terminal on which to prompt for its password. */
export interface KeySources {
  /** The path given with `--key`. */
  readonly file: string | undefined;
  readonly env: NodeJS.ProcessEnv;
  readonly out: Terminal;
  readonly signal: AbortSignal;
}

/** Returns the path of the user's spending key. */
export function spendingKeyFile(env: NodeJS.ProcessEnv): string {
  return join(configFolder(env), "spending-key");
}

/** Returns the path at which a rotated key is stored. Its runs and volumes still belong to the account. */
export function formerKeyFile(env: NodeJS.ProcessEnv, account: Address): string {
  return join(configFolder(env), "former-keys", account);
}

/** Returns the keys that this user has replaced. */
export function formerKeys(env: NodeJS.ProcessEnv): Promise<SpendingKey[]> {
  const files = globSync("former-keys/0x*", { cwd: configFolder(env) }).filter(
    (name) => !/\.(draft|part)$/.test(name),
  );
  return Promise.all(
    files
      .sort()
      .map(async (name) =>
        (await import("@dekuper/client/internal/account")).readKeyFile(
          await readText(join(configFolder(env), name)),
        ),
      ),
  );
}

/** Returns the key from `--key` or `DEKUPER_KEY`, or undefined if neither is set. */
export async function keyFromFlagOrEnv({
  file,
  env,
  out,
  signal,
}: KeySources): Promise<SpendingKey | undefined> {
  const named = file ?? (env.DEKUPER_KEY || undefined);
  if (named === undefined) return undefined;
  // CI services provide secrets as variables, so `DEKUPER_KEY` may hold the contents of a key file instead of a path.
  if (file === undefined && /\bkey:\s*0x/i.test(named))
    return (await import("@dekuper/client/internal/account")).readKeyFile(named);
  return (file === undefined ? await parseHexKey(named) : undefined) ?? readKey(named, { env, out, signal });
}

/**
 * Returns the key that pays for runs: an explicitly given key, else the local market's consumer key, else the user's own
 * key, which is created on first use. Warns if anybody could derive the key.
 */
export async function openSpendingKey(sources: KeySources, found: FoundNetwork): Promise<SpendingKey> {
  const key = await findSpendingKey(sources, found);
  if ((await import("@dekuper/client/internal/account")).isKeyOfEmptySignature(key))
    sources.out.warn(
      `Anybody can compute the key of ${key.account.address}: it was made from a contract wallet's empty signature. ` +
        "Send no money to it. Replace it in the app, or with `dekuper account key --rotate`.",
    );
  return key;
}

async function findSpendingKey(sources: KeySources, found: FoundNetwork): Promise<SpendingKey> {
  const given = await keyFromFlagOrEnv(sources);
  if (given !== undefined) return given;
  const { newSpendingKey, readKeyFile, spendingKeyOf, writeKeyFile } = await import(
    "@dekuper/client/internal/account"
  );
  if (found.burnerKey !== undefined) return spendingKeyOf(found.burnerKey);
  const path = spendingKeyFile(sources.env);
  if (existsSync(path)) return readKeyFile(await readText(path));
  const key = newSpendingKey();
  writePrivateFile(path, writeKeyFile(key));
  sources.out.note(`Created your spending key: ${path}. Keep a copy of it.`);
  return key;
}

/** Parses a private key of 64 hex digits, as wallets export it. Returns undefined for any other text. */
async function parseHexKey(text: string): Promise<SpendingKey | undefined> {
  const [, digits] = /^(?:0x)?([0-9a-f]{64})$/i.exec(text.trim()) ?? [];
  return digits === undefined
    ? undefined
    : (await import("@dekuper/client/internal/account")).spendingKeyOf(`0x${digits}`);
}

/**
 * Reads a spending key file, a bare private key or an encrypted keystore. A keystore's password comes from the file named
 * by `DEKUPER_PASSWORD_FILE`, or from a prompt.
 */
export async function readKey(
  path: string,
  { env, out, signal }: Omit<KeySources, "file">,
): Promise<SpendingKey> {
  const text = await readText(path);
  const { readKeyFile, spendingKeyOf } = await import("@dekuper/client/internal/account");
  const raw = await parseHexKey(text);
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
  return decodeFile(await readBytes(path), path, "KEYSTORE_INVALID");
}

/** Reads a key or password file without decoding it, because a byte order mark may be part of a keystore's password. */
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
