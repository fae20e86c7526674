import { createPublicKey, type KeyObject, verify } from "node:crypto";
import type { PublicKey, Secp256k1PublicKey } from "@libp2p/interface";
import { bytesToBigInt } from "viem";

export const CURVE_ORDER = 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n;
/** The prefix of a compressed secp256k1 key in DER (SubjectPublicKeyInfo, RFC 5480). */
const DER_HEAD = Buffer.from("3036301006072a8648ce3d020106052b8104000a032200", "hex");
const MAX_REMEMBERED = 4_096;
const keys = new Map<string, KeyObject>();

/**
 * Makes libp2p check secp256k1 signatures with OpenSSL instead of JavaScript, which takes four times as long.
 * An idle node spends most of its processor time on the signatures of heartbeats. `sample` is any key: its
 * prototype is that of all keys.
 */
export function checkSignaturesNatively(sample: PublicKey): void {
  if (sample.type !== "secp256k1") return;
  const shared = Object.getPrototypeOf(sample) as Secp256k1PublicKey;
  shared.verify = function (this: Secp256k1PublicKey, data, signature) {
    const bytes = data instanceof Uint8Array ? data : data.subarray();
    // OpenSSL also takes a signature's mirror image, which anybody can compute. Clients refuse that, so no node may forward it.
    return verify("sha256", bytes, keyOf(this), signature) && sOf(signature) <= CURVE_ORDER / 2n;
  };
}

/** Returns the second number of a valid signature in DER. */
export const sOf = (der: Uint8Array): bigint => bytesToBigInt(der.subarray(6 + (der[3] ?? 0)));

function keyOf({ raw }: Secp256k1PublicKey): KeyObject {
  const name = Buffer.from(raw).toString("latin1");
  const known = keys.get(name);
  if (known !== undefined) return known;
  const key = createPublicKey({ key: Buffer.concat([DER_HEAD, raw]), format: "der", type: "spki" });
  const [oldest] = keys.keys();
  if (keys.size >= MAX_REMEMBERED && oldest !== undefined) keys.delete(oldest);
  keys.set(name, key);
  return key;
}
