import assert from "node:assert/strict";
import { it } from "node:test";
import { generateKeyPair } from "@libp2p/crypto/keys";
import { checkSignaturesNatively } from "../../../src/peers/gossip/native-signatures.ts";
import { mirrored } from "../signers.ts";

// A node changes the class of all public keys in its process. This copy of the class is as a client has it.
const { Secp256k1PublicKey } = await import(
  new URL("secp256k1/secp256k1.js?unchanged", import.meta.resolve("@libp2p/crypto/keys")).href
);

it("a node takes the same signatures as a client, and so not their mirror images", async () => {
  const key = await generateKeyPair("secp256k1");
  const publicKey: typeof key.publicKey = new Secp256k1PublicKey(key.publicKey.raw);
  async function assertVerdicts() {
    for (let count = 0; count < 20; count++) {
      const data = Uint8Array.of(count);
      const signature = await key.sign(data);
      assert.equal(await publicKey.verify(data, mirrored(mirrored(signature))), true);
      assert.equal(await publicKey.verify(data, mirrored(signature)), false);
      assert.equal(await publicKey.verify(Uint8Array.of(99), signature), false);
    }
  }
  await assertVerdicts();
  checkSignaturesNatively(publicKey);
  await assertVerdicts();
});
