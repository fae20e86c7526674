/** Cheap stand-ins for the protocol's cryptography: see `injectCheapCryptography`. They hide nothing, but a wrong key still fails. */
import { hash } from "node:crypto";
import type { Order, Quote, SealedPart } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { DekuperError } from "../../../protocol/src/base/errors.ts";
import {
  CHUNK_FORMAT_VERSION,
  HEADER_BYTES,
  OVERHEAD_BYTES,
} from "../../../protocol/src/sealed/part-format.ts";

const TAG = new Uint8Array(OVERHEAD_BYTES - HEADER_BYTES);

const digestOf = (data: string | Uint8Array): Hex => `0x${hash("sha256", data)}`;

export const taskIdOf = (_: unknown, consumer: Address, order: Order): Hex =>
  digestOf([consumer, order.specDigest, order.label, order.duration, order.prepaid].join());

export function hkdf(
  _: unknown,
  key: Uint8Array,
  salt: Uint8Array | undefined,
  info: Uint8Array,
): Uint8Array {
  return Uint8Array.from(hash("sha256", Buffer.concat([key, salt ?? TAG, info]), "buffer"));
}

export const privateKeyToAccount = (secret: Hex) => ({ address: digestOf(secret).slice(0, 42) });

/** A signature is the signer's address. */
export const quoteSigner = async (_domain: unknown, _lease: unknown, { r }: Quote): Promise<Address> => r;
export const resultSigner = async (_domain: unknown, _what: unknown, signature: Hex): Promise<Address> =>
  signature;

/** A sealed part has the real layout, with the key in the place of the label, and the data in the clear. */
export class TaskKey {
  readonly salt: Hex;
  readonly #seed: Uint8Array;
  readonly #head: Buffer;

  constructor(seed: Uint8Array, salt: Hex) {
    [this.#seed, this.salt] = [seed, salt];
    this.#head = Buffer.concat([
      Uint8Array.of(CHUNK_FORMAT_VERSION),
      Buffer.from(salt.slice(2), "hex"),
      seed,
    ]);
  }

  reveal(): Uint8Array {
    return this.#seed.slice();
  }

  async seal(plain: Uint8Array): Promise<SealedPart> {
    return { ...this.sealNow(plain), plain: digestOf(plain) };
  }

  async open(sealed: Uint8Array): Promise<Uint8Array> {
    return this.openNow(sealed);
  }

  sealNow(plain: Uint8Array): Omit<SealedPart, "plain"> {
    const bytes = Buffer.concat([this.#head, plain, TAG]);
    return { name: digestOf(bytes), bytes };
  }

  openNow(sealed: Uint8Array): Uint8Array {
    if (this.#head.equals(sealed.subarray(0, HEADER_BYTES)))
      return sealed.subarray(HEADER_BYTES, -TAG.length);
    throw new DekuperError("BLOB_CORRUPT", "A sealed part cannot be used: another key has sealed it.");
  }
}
