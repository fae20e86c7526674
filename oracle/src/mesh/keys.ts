import { createPrivateKey, createPublicKey } from "node:crypto";
import type { LeaseRef } from "@dekuper/protocol";
import { hkdf } from "@noble/hashes/hkdf.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, type Hex } from "viem";
import { leaseName } from "../chain/leases.ts";

/** The prefix of the 32 secret bytes of an Ed25519 key in DER (PKCS #8, RFC 8410). */
const DER_HEAD = Buffer.from("302e020100300506032b657004220420", "hex");

/**
 * The secrets of this node's links to other providers. All follow from one secret of the daemon, so it stores
 * none, and a restart changes none.
 */
export class MeshKeys {
  private readonly secret: Uint8Array;

  /** `secret`: 32 bytes. */
  constructor(secret: Uint8Array) {
    this.secret = secret;
  }

  /** The Ed25519 key with which a lease's workers prove to others who they are: 32 secret bytes. */
  seedOf(lease: LeaseRef): Hex {
    return this.derive("workers", lease);
  }

  /** The public half of that key, 32 bytes. */
  publicKeyOf(lease: LeaseRef): Hex {
    const der = Buffer.concat([DER_HEAD, Buffer.from(this.seedOf(lease).slice(2), "hex")]);
    const key = createPublicKey(createPrivateKey({ key: der, format: "der", type: "pkcs8" }));
    return bytesToHex(Buffer.from(key.export({ format: "jwk" }).x ?? "", "base64url"));
  }

  /** With this token the door of one other lease of the run connects to a lease's workers. */
  doorTokenOf(lease: LeaseRef, other: LeaseRef): Hex {
    return this.derive(`door for ${leaseName(other)}`, lease);
  }

  /** Returns the token with which this node's door connects to the agents in a lease's pods. */
  podTokenOf(lease: LeaseRef): Hex {
    return this.derive("pods", lease);
  }

  private derive(use: string, lease: LeaseRef): Hex {
    const info = new TextEncoder().encode(`dekuper link ${use} ${leaseName(lease)}`);
    return bytesToHex(hkdf(sha256, this.secret, undefined, info, 32));
  }
}
