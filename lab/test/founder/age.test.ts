import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { describe, it } from "node:test";
import { Encrypter, generateIdentity, identityToRecipient } from "age-encryption";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { decrypt, encrypt, isEncrypted } from "../../src/founder/age.ts";

const PASSWORD = "correct horse battery";
const CHUNK = 64 * 1024;
/** Written by `age --passphrase`. */
const BY_AGE =
  "YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNjcnlwdCBUVXFJaGZFT2ZSU0twaG9uZXJYNW9BIDE4Cm1leURUMmtqbmJmbWtsbk9xWnFIMk5mVkxFdDZiK3V0S3huRTI0OHUyRkEKLS0tIDZaY1Q0Yk53QzlZdWdBTGZCUGZ5TVRubzVPbDRYS2VIbHdxZkxZVTIwZlkK5v3mH+zn7UP4ME30ijQqvh9/bHaLUoFB+nY0D+D1I0AeXRLtg9zoMV/29in1J/CZIwFdv7niEg==";

const fileWith = (content: Buffer): string => join(scratchFolder({ file: content }), "file");
const sealed = (plain: Buffer): Promise<Buffer> => buffer(encrypt(Readable.from([plain]), PASSWORD, 4));
const opened = (content: Buffer, password = PASSWORD): Promise<Buffer> =>
  buffer(decrypt(fileWith(content), password));

describe("the format of age", () => {
  it("opens a file that age has written", async () => {
    const content = Buffer.from(BY_AGE, "base64");
    assert.equal(await isEncrypted(fileWith(content)), true);
    assert.equal(`${await opened(content)}`, "A lab keeps its chain.\n");
  });

  it("returns what was encrypted, at each size around a chunk's end", async () => {
    for (const size of [0, 1, CHUNK - 1, CHUNK, CHUNK + 1, 3 * CHUNK]) {
      const plain = randomBytes(size);
      assert.ok(plain.equals(await opened(await sealed(plain))), `${size}`);
    }
  });

  it("does not blame the password for a file that was encrypted to a key", async () => {
    const encrypter = new Encrypter();
    encrypter.addRecipient(await identityToRecipient(await generateIdentity()));
    await assert.rejects(opened(Buffer.from(await encrypter.encrypt("a"))), /^Error: it has no password/);
  });

  it("tells a wrong password from a file that was changed, cut or extended", async () => {
    const content = await sealed(randomBytes(2 * CHUNK));
    await assert.rejects(opened(content, "wrong"), { code: "KEYSTORE_INVALID" });
    const replaced = (at: number): Buffer =>
      Buffer.from(content).fill(content[at] === 65 ? 66 : 65, at, at + 1);
    for (const damaged of [
      replaced(content.indexOf("--- ") + 4),
      replaced(CHUNK),
      content.subarray(0, -(CHUNK + 16)),
      content.subarray(0, -1),
      content.subarray(0, 40),
      Buffer.concat([content, Buffer.of(0)]),
      Buffer.from(content.toString("latin1").replace(" 4\n", " 60\n"), "latin1"),
    ])
      await assert.rejects(opened(damaged), /damaged/);
  });
});
