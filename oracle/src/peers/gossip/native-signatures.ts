import { createPublicKey, type KeyObject, verify } from "node:crypto";
import type { PublicKey, Secp256k1PublicKey } from "@libp2p/interface";
import { bytesToBigInt } from "viem";

export const CURVE_ORDER = 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n;
/** The prefix of a compressed secp256k1 key in DER (SubjectPublicKeyInfo, RFC 5480). */
const PUBLIC_KEY_DER_PREFIX = Buffer.from("3036301006072a8648ce3d020106052b8104000a032200", "hex");
const MAX_CACHED_KEYS = 4_096;
const publicKeyCache = new Map<string, KeyObject>();

/**
 * Makes libp2p verify secp256k1 signatures with OpenSSL, which is four times as fast as its JavaScript code. An idle node
 * spends most of its CPU time on heartbeat signatures. `sample` can be any key: this patches the prototype that all keys
 * share.
 */
export function checkSignaturesNatively(sample: PublicKey): void {
  if (sample.type !== "secp256k1") return;
  const shared = Object.getPrototypeOf(sample) as Secp256k1PublicKey;
  shared.verify = function (this: Secp256k1PublicKey, data, signature) {
    const bytes = data instanceof Uint8Array ? data : data.subarray();
    // OpenSSL also accepts the high-S form of a signature, which anybody can derive. Clients reject it, so nodes must not
    // forward it.
    return (
      verify("sha256", bytes, toKeyObject(this), signature) && ecdsaSValueOf(signature) <= CURVE_ORDER / 2n
    );
  };
}

/** Extracts the `s` value from a valid DER-encoded ECDSA signature. */
export const ecdsaSValueOf = (der: Uint8Array): bigint => bytesToBigInt(der.subarray(6 + (der[3] ?? 0)));

function toKeyObject({ raw }: Secp256k1PublicKey): KeyObject {
  const name = Buffer.from(raw).toString("latin1");
  const known = publicKeyCache.get(name);
  if (known !== undefined) return known;
  const key = createPublicKey({
    key: Buffer.concat([PUBLIC_KEY_DER_PREFIX, raw]),
    format: "der",
    type: "spki",
  });
  const [oldest] = publicKeyCache.keys();
  if (publicKeyCache.size >= MAX_CACHED_KEYS && oldest !== undefined) publicKeyCache.delete(oldest);
  publicKeyCache.set(name, key);
  return key;
}
