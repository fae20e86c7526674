import { hkdfSync } from "node:crypto";
import { type Hex, hexToBytes } from "viem";
import { type SpendingKey, spendingKeyOf } from "../src/model/keys.ts";

/** The key that releases up to 0.3.0 made from any answer of a wallet, computed without the SDK's derivation. */
export function releasedKeyOf(signature: Hex): SpendingKey {
  const bytes = hexToBytes(signature);
  const material = bytes.length === 65 ? bytes.subarray(0, 64) : bytes;
  return spendingKeyOf(new Uint8Array(hkdfSync("sha256", material, "", "dekuper spending key 1", 32)));
}
