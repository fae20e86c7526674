import { createPrivateKey, createPublicKey } from "node:crypto";
import type { LeaseRef } from "@dekuper/protocol";
import { hkdf } from "@noble/hashes/hkdf.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, type Hex } from "viem";
import { leaseName } from "../../base/lease-name.ts";

/** The header that precedes the 32-byte seed in a DER-encoded Ed25519 private key (PKCS #8, RFC 8410). */
const PKCS8_PREFIX = Buffer.from("302e020100300506032b657004220420", "hex");

/**
 * The keys and tokens that protect this node's connections to other providers. They are all derived from one secret, so
 * they need no storage and stay the same when the daemon restarts.
 */
export class MeshKeys {
  private readonly secret: Uint8Array;

  /** `secret` is 32 bytes long. */
  constructor(secret: Uint8Array) {
    this.secret = secret;
  }

  /** Returns the 32-byte seed of the Ed25519 key that authenticates a lease's workers to those of other providers. */
  seedOf(lease: LeaseRef): Hex {
    return this.derive("workers", lease);
  }

  /** Returns the 32-byte public key that corresponds to `seedOf`. */
  publicKeyOf(lease: LeaseRef): Hex {
    const der = Buffer.concat([PKCS8_PREFIX, Buffer.from(this.seedOf(lease).slice(2), "hex")]);
    const key = createPublicKey(createPrivateKey({ key: der, format: "der", type: "pkcs8" }));
    return bytesToHex(Buffer.from(key.export({ format: "jwk" }).x ?? "", "base64url"));
  }

  /** Returns the token that the relay of `other`, another lease of the same run, presents to reach the workers of `lease`. */
  relayTokenOf(lease: LeaseRef, other: LeaseRef): Hex {
    return this.derive(`door for ${leaseName(other)}`, lease);
  }

  /** Returns the token that this node's relay presents to the agents in a lease's pods. */
  podTokenOf(lease: LeaseRef): Hex {
    return this.derive("pods", lease);
  }

  private derive(use: string, lease: LeaseRef): Hex {
    const info = new TextEncoder().encode(`dekuper link ${use} ${leaseName(lease)}`);
    return bytesToHex(hkdf(sha256, this.secret, undefined, info, 32));
  }
}
