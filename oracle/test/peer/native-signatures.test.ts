import assert from "node:assert/strict";
import { it } from "node:test";
import { generateKeyPair } from "@libp2p/crypto/keys";
import { checkSignaturesNatively } from "../../src/peer/gossip/native-signatures.ts";
import { mirrored } from "./signers.ts";

it("a node takes the same signatures as a client, and so not their mirror images", async () => {
  const key = await generateKeyPair("secp256k1");
  async function assertVerdicts() {
    for (let count = 0; count < 20; count++) {
      const data = Uint8Array.of(count);
      const signature = await key.sign(data);
      assert.equal(await key.publicKey.verify(data, mirrored(mirrored(signature))), true);
      assert.equal(await key.publicKey.verify(data, mirrored(signature)), false);
      assert.equal(await key.publicKey.verify(Uint8Array.of(99), signature), false);
    }
  }
  await assertVerdicts();
  checkSignaturesNatively(key.publicKey);
  await assertVerdicts();
});
