import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { describe, it } from "node:test";
import type { HubFileAccess } from "@dekuper/protocol";
import { RateLimitError } from "../../../src/storage/downloads/failures.ts";
import { LinkRequests } from "../../../src/storage/downloads/link-requests.ts";
import { LinkedRepository } from "../../../src/storage/downloads/linked-repository.ts";

const { signal } = new AbortController();

describe("a download's requests for links", () => {
  it("are all answered when several of a bucket's URLs expire together", async () => {
    const requests = new LinkRequests();
    const waiting = [4, 5, 6].map(async (first) => (await requests.askBucket(first, signal)).first);
    while (requests.wantedOfBucket !== undefined)
      requests.giveBucket({ from: "", first: requests.wantedOfBucket, total: 9, query: "", files: [] });
    assert.deepEqual(await Promise.all(waiting), [4, 5, 6]);
  });

  it("join the pieces of an upload, ignore a repeated one, and stop at the limit", async () => {
    const requests = new LinkRequests();
    const waiting = requests.askHub(1, 3, signal);
    for (const offset of [0, 0, 2, 4])
      requests.giveHub({ input: 0, file: 1, offset, bytes: btoa(`a${offset}`), isLast: false });
    assert.deepEqual(await waiting, { content: Buffer.from("a0a2") });
  });

  it("go to one trial of a sweep, and to another once that one is silent", () => {
    const requests = new LinkRequests();
    void requests.askHub(1, 3, signal);
    const asked = [requests.wantedOfHub("a", 0), requests.wantedOfHub("b", 1), requests.wantedOfHub("b", 30)];
    assert.deepEqual(
      asked.map(({ length }) => length),
      [1, 0, 1],
    );
  });
});

describe("a repository that is read through links", () => {
  const listing = (path = "weights"): HubFileAccess => ({
    content: Buffer.from(JSON.stringify([{ path, size: 6, oid: hash("sha256", "abcdef"), isLfs: true }])),
  });
  async function read(...answers: HubFileAccess[]): Promise<object> {
    const repository = new LinkedRepository({
      ask: async () => answers.shift() ?? assert.fail(),
      allowedHosts: ["cdn.test"],
    });
    await repository.list("hf://org/gated@c0ffee", undefined, signal);
    return repository.link({ index: 0, size: 6 }, signal);
  }

  it("passes on a link in the form that it has checked, and an upload only if it has the listed size", async () => {
    assert.deepEqual(await read(listing(), { url: "https://cdn.test\\@other.test/" }), {
      url: "https://cdn.test/@other.test/",
    });
    assert.deepEqual(await read(listing(), { content: Buffer.from("abcdef") }), { content: btoa("abcdef") });
    await assert.rejects(read(listing(), { content: Buffer.from("abc") }), /has 3 bytes, not 6/);
  });

  it("refuses a bad listing and a host that the provider does not allow, and passes on a rate limit", async () => {
    await assert.rejects(read({ content: Buffer.from("[") }), /no valid listing/);
    await assert.rejects(read(listing("../up")), /cannot be in a folder/);
    await assert.rejects(
      read(listing(), { url: "https://other.test/a" }),
      /other.test, which this provider does not/,
    );
    await assert.rejects(read({ waitSeconds: 5 }), RateLimitError);
  });
});
