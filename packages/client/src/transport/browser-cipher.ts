import { type ICryptoInterface, pureJsCrypto } from "@libp2p/noise";

/**
 * Noise's cryptography for browsers. The JavaScript ChaCha20 works byte by byte unless its input is aligned to four bytes,
 * and a frame follows a length of two. Copying the frame first is cheaper.
 */
export const browserCipher: ICryptoInterface = {
  ...pureJsCrypto,
  chaCha20Poly1305Decrypt: (ciphertext, nonce, associatedData, key, output) => {
    const aligned = new Uint8Array(ciphertext.subarray());
    const inPlace = output && aligned.subarray(0, output.length);
    return pureJsCrypto.chaCha20Poly1305Decrypt(aligned, nonce, associatedData, key, inPlace);
  },
};
