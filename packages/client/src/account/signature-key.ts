import {
  type Address,
  bytesToBigInt,
  bytesToHex,
  type Hex,
  hexToBytes,
  isAddressEqual,
  numberToHex,
  recoverAddress,
} from "viem";
import { keyOfSignature, type SpendingKey } from "../model/keys.ts";

/** A key derived from a wallet's signature. */
export interface SignatureKey {
  readonly key: SpendingKey;
  /**
   * True unless the signature recovers to the wallet's own address. A contract wallet's signature is not secret: it is
   * either empty, or known to co-signers and a public service. An exposed key may only be used to open an existing
   * account.
   */
  readonly isExposed: boolean;
}

/** Derives a key from a signature, and checks whether others could derive it too. `hash` is what `owner` was asked to sign. */
export async function deriveSignatureKey(signed: Hex, hash: Hex, owner: Address): Promise<SignatureKey> {
  return { key: keyOfSignature(signed), isExposed: !(await isSignedBy(owner, hash, hexToBytes(signed))) };
}

/** Tells whether this is the key derived from the empty signature, which anybody can compute. */
export function isKeyOfEmptySignature(key: SpendingKey): boolean {
  return key.account.address === keyOfSignature("0x").account.address;
}

/** Does not check whether the address is a contract, because an EIP-7702 account has both code and a private key. */
async function isSignedBy(owner: Address, hash: Hex, signature: Uint8Array): Promise<boolean> {
  if (signature.length !== 64 && signature.length !== 65) return false;
  const r = bytesToHex(signature.subarray(0, 32));
  // A compact signature (ERC-2098) stores the recovery bit in the top bit of s.
  const bits = signature.length === 64 ? 255 : 256;
  const s = numberToHex(BigInt.asUintN(bits, bytesToBigInt(signature.subarray(32, 64))), { size: 32 });
  // Only the private key can produce r and s, so the encoding of the recovery bit does not matter.
  for (const yParity of [0, 1]) {
    const signer = await recoverAddress({ hash, signature: { r, s, yParity } }).catch(() => undefined);
    if (signer !== undefined && isAddressEqual(signer, owner)) return true;
  }
  return false;
}
