import { existsSync, readFileSync } from "node:fs";
import { readKeystore, Secret } from "@dekuper/protocol/node";
import type { Address, Hex } from "viem";
import { generatePrivateKey, type PrivateKeyAccount, privateKeyToAccount } from "viem/accounts";
import { createKey, type WorkstationFiles, writePrivateFile } from "../../../cli/src/plugin-api.ts";

/** Opens the node's key and its owner's, and makes those that are missing. The owner earns only credits, so both stay here. */
export async function ensureKeys(
  files: WorkstationFiles,
): Promise<{ account: PrivateKeyAccount; owner: Address }> {
  if (!existsSync(files.ownerKey)) writePrivateFile(files.ownerKey, `${generatePrivateKey()}\n`);
  if (!existsSync(files.keystore)) await createKey(files);
  const read = (path: string): string => readFileSync(path, "utf8").trim();
  const key = await readKeystore(files.keystore, new Secret(read(files.password)));
  return {
    account: privateKeyToAccount(key.reveal() as Hex),
    owner: privateKeyToAccount(read(files.ownerKey) as Hex).address,
  };
}
