import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { describe, it } from "node:test";
import { certificateFingerprint } from "@dekuper/protocol";
import { serveSelfSigned } from "../../../../packages/protocol/test/tls-server.ts";
import {
  decodeInvitation,
  encodeInvitation,
  type Invitation,
  isInvitation,
  readInvitation,
} from "../../../src/commands/market/invitation.ts";
import { checkInvitation } from "../../../src/commands/market/redeem.ts";

const invitation: Invitation = {
  kind: "member",
  url: "https://gpu1.example.org:4443",
  fingerprint: "fb".repeat(32),
  secret: "3e".repeat(16),
};
const word = encodeInvitation(invitation);
const rejected = (text: string, reason: string) =>
  assert.throws(() => decodeInvitation(text, "member"), { details: { reason } }, text);
const aStdin = (isTTY = false) => Object.assign(new PassThrough(), { isTTY }) as unknown as NodeJS.ReadStream;

describe("an invitation", () => {
  it("is one shell-safe word for every kind of host", () => {
    for (const url of [invitation.url, "https://gpu1", "https://10.0.0.7:1", "https://[fd00::7]:4443"]) {
      const text = encodeInvitation({ ...invitation, url });
      assert.match(text, /^dkp1_[\w-]+$/);
      assert.deepEqual(decodeInvitation(text, "member"), { ...invitation, url });
    }
  });

  it("is called incomplete wherever it is cut off", () => {
    for (let length = 5; length < word.length; length++) rejected(word.slice(0, length), "truncated");
  });

  it("is called altered whichever character is changed or added", () => {
    for (const other of ["A", "z", "!"])
      for (let at = 5; at <= word.length; at++)
        if (word[at] !== other && at !== 7)
          rejected(word.slice(0, at) + other + word.slice(at + 1), "altered");
    // This character holds bits of both the length and the kind.
    assert.throws(() => decodeInvitation(`${word.slice(0, 7)}_${word.slice(8)}`, "member"), {
      code: "INVITATION_INVALID",
    });
  });

  it("names the other command if it is of the other kind, and asks for an upgrade if it is newer", () => {
    assert.throws(() => decodeInvitation(word, "node"), { message: /is for a member/, hint: /market join/ });
    assert.throws(() => decodeInvitation(word.replace("1", "2"), "member"), { code: "VERSION_UNSUPPORTED" });
    rejected("\n", "missing");
    rejected(word.slice(2), "malformed");
  });

  it("is told from a path or URL, even without its beginning", () => {
    assert.ok(["-", word, word.slice(3), word.slice(0, 9)].every(isInvitation));
    assert.ok(!["lab.json", "lab", `https://example.org/${word}`].some(isInvitation));
  });

  it("is read from a pipe although a mail program has wrapped it", async () => {
    const stdin = aStdin().end(`\ufeff${word.slice(0, 70)}\r\n${word.slice(70)}\r\n`);
    assert.deepEqual(await readInvitation("-", "member", stdin), invitation);
  });

  it("is read from a terminal, which stays open, until Enter or Ctrl-C", async () => {
    const [stdin, interrupt] = [aStdin(true), new AbortController()];
    stdin.write(`${word}\n`);
    assert.deepEqual(await readInvitation("-", "member", stdin), invitation);
    const next = readInvitation("-", "member", stdin, interrupt.signal);
    interrupt.abort();
    await assert.rejects(next, { name: "AbortError" });
    assert.equal(stdin.destroyed, false);
  });

  it("sends nothing to a server with another certificate", async (t) => {
    let requests = 0;
    const { lab } = await serveSelfSigned(t, (_, response) => response.end(`{"seen":${++requests}}`));
    const check = (fingerprint: string) =>
      checkInvitation({ ...invitation, url: lab.url, fingerprint }, undefined, t.signal);
    await assert.rejects(check(invitation.fingerprint), { details: { reason: "wrong-certificate" } });
    await check(certificateFingerprint(lab.certificate));
    assert.equal(requests, 1);
  });
});
