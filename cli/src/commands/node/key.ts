import { randomBytes } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import type { OracleConfig } from "@dekuper/node";
import { DekuperError } from "@dekuper/protocol";
import { encryptKeystore, Secret, writeKeystore } from "@dekuper/protocol/node";
import type { Address } from "viem";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import { writePrivateFile } from "../../base/private-files.ts";

/** Generates a node's key and password. The keystore is written last, so an interruption never leaves it without a password. */
export async function createKey(files: {
  readonly keystore: string;
  readonly password: string;
}): Promise<Address> {
  const key = generatePrivateKey();
  const password = randomBytes(32).toString("base64url");
  writePrivateFile(files.password, `${password}\n`);
  await writeKeystore(files.keystore, await encryptKeystore(new Secret(key), new Secret(password)));
  return privateKeyToAccount(key).address;
}

/**
 * Generates the key of a node that has never run. Throws `KEYSTORE_INVALID` if the node has state but its keystore is
 * missing.
 */
export async function createMissingKey({
  keystore,
  passwordFile,
  password,
  stateDir,
}: OracleConfig): Promise<void> {
  if (existsSync(keystore)) return;
  if (existsSync(stateDir) && readdirSync(stateDir).some((name) => name.endsWith(".sqlite")))
    throw new DekuperError(
      "KEYSTORE_INVALID",
      `${keystore} is missing, but ${stateDir} has the data of a node.`,
      {
        hint: "Put the keystore back. A new node needs an empty state folder.",
      },
    );
  if (passwordFile === undefined || password !== undefined)
    throw new DekuperError("CONFIG_INVALID", "--create-key needs the setting passwordFile, and no password.");
  await createKey({ keystore, password: passwordFile });
}
