import assert from "node:assert/strict";
import { readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import { decryptKeystoreJsonSync } from "ethers/wallet";
import * as Ox from "ox/Keystore";
import type { Hex } from "viem";
import {
  decryptKeystore,
  encryptKeystore,
  LIGHT_SCRYPT,
  readKeystore,
  writeKeystore,
} from "../../src/node/keystore.ts";
import { Secret } from "../../src/node/secret.ts";
import { scratchFolder } from "../scratch.ts";

const key = new Secret(`0x${"7a".repeat(32)}`);
const password = new Secret("correct horse");
const CHEAP = { n: 1024, r: 8, p: 1 };
const WRONG_PASSWORD = { code: "KEYSTORE_INVALID", message: "The password does not open the keystore." };

/** Files of other writers, all with the same key. */
const written: {
  readonly key: Hex;
  readonly keystores: readonly { readonly what: string; readonly password: string; readonly file: unknown }[];
} = JSON.parse(await readFile(new URL("../vectors/keystores.json", import.meta.url), "utf8"));

describe("keystore", () => {
  it("opens what it wrote, and only its owner may read the file", async () => {
    const path = join(scratchFolder(), "key.json");
    await writeKeystore(path, await encryptKeystore(key, password, LIGHT_SCRYPT));
    assert.equal((await readKeystore(path, password)).reveal(), key.reveal());
    assert.equal((await stat(path)).mode & 0o777, 0o600);
    await assert.rejects(writeKeystore(path, await encryptKeystore(key, password, CHEAP)), /EEXIST/);
  });

  for (const { what, password, file } of written.keystores)
    it(`opens a file that ${what}`, async () => {
      assert.equal((await decryptKeystore(file, new Secret(password))).reveal(), written.key);
    });

  it("opens a file with pbkdf2, and hex digits in capitals", async () => {
    const file = Ox.encrypt(
      key.reveal() as Hex,
      ...Ox.pbkdf2({ password: password.reveal(), iterations: 1000 }),
    );
    const { ciphertext, mac } = file.crypto;
    const crypto = { ...file.crypto, ciphertext: ciphertext.toUpperCase(), mac: mac.toUpperCase() };
    assert.equal((await decryptKeystore({ ...file, crypto }, password)).reveal(), key.reveal());
    await assert.rejects(decryptKeystore(file, new Secret("wrong")), WRONG_PASSWORD);
  });

  it("writes what ethers opens, with the key's address", async () => {
    const keystore = await encryptKeystore(key, password, CHEAP);
    const opened = decryptKeystoreJsonSync(JSON.stringify(keystore), password.reveal());
    assert.equal(opened.privateKey, key.reveal());
    assert.equal(`0x${keystore.address}`, opened.address.toLowerCase());
  });

  it("refuses a wrong password and another format by name", async () => {
    const keystore = await encryptKeystore(key, password, CHEAP);
    for (const wrong of ["wrong", "wro\u0308ng"])
      await assert.rejects(decryptKeystore(keystore, new Secret(wrong)), WRONG_PASSWORD);
    await assert.rejects(decryptKeystore({ version: 1 }, password), { code: "KEYSTORE_INVALID" });
    await assert.rejects(readKeystore("/nowhere/key.json", password), { code: "KEYSTORE_INVALID" });
  });

  it("refuses a cost that uses up the memory or does not work, and a key of another size", async () => {
    const keystore = await encryptKeystore(key, password, CHEAP);
    const withN = (n: number) => ({
      ...keystore,
      crypto: { ...keystore.crypto, kdfparams: { ...keystore.crypto.kdfparams, n } },
    });
    await assert.rejects(decryptKeystore(withN(2 ** 21), password), /crypto\.kdfparams\.n/);
    await assert.rejects(decryptKeystore(withN(3), password), /scrypt parameters do not work/);
    const short = Ox.encrypt("0x7a7a", ...Ox.scrypt({ password: password.reveal(), ...CHEAP }));
    await assert.rejects(decryptKeystore(short, password), /holds 2 bytes, not a 32-byte key/);
  });
});
