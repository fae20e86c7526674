import { deepEqual, throws } from "node:assert/strict";
import { createCipheriv, randomBytes } from "node:crypto";
import { it } from "node:test";
import { browserCipher } from "../../src/transport/browser-cipher.ts";

it("the browser's cipher decrypts a frame at any offset, and rejects a changed one", () => {
  const [key, nonce, plain] = [randomBytes(32), randomBytes(12), randomBytes(1_001)];
  const cipher = createCipheriv("chacha20-poly1305", key, nonce, { authTagLength: 16 });
  const sealed = [...cipher.update(plain), ...cipher.final(), ...cipher.getAuthTag()];
  for (const offset of [0, 1, 2, 3]) {
    const frame = new Uint8Array([...new Uint8Array(offset), ...sealed]).subarray(offset);
    const decrypt = (output?: Uint8Array): Buffer =>
      Buffer.from(
        browserCipher.chaCha20Poly1305Decrypt(frame, nonce, new Uint8Array(), key, output).subarray(),
      );
    deepEqual([decrypt(), decrypt(frame.subarray(0, plain.length))], [plain, plain]);
    frame.fill(0, 0, 16);
    throws(() => decrypt(), /tag/);
  }
});
