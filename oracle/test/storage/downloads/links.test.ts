import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { describe, it } from "node:test";
import type { HubFileAccess } from "@dekuper/protocol/internal";
import { streamRemoteFile } from "../../../src/storage/downloads/content.ts";
import { RateLimitError, UrlExpiredError } from "../../../src/storage/downloads/get.ts";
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
  /** The link's query is what the CDN serves. */
  const linkTo = (content: string): HubFileAccess => ({ url: `https://cdn.test/signed?${content}` });
  async function read(...answers: HubFileAccess[]): Promise<string> {
    const repository = new LinkedRepository({
      ask: async () => answers.shift() ?? linkTo("expired"),
      get: async ({ url, offset, last = 0 }) => {
        if (url.endsWith("expired")) throw new UrlExpiredError();
        const body = Buffer.from(new URL(url).search.slice(1)).subarray(offset, last + 1);
        return Object.assign(Readable.from([body]), { statusCode: 206, headers: {} });
      },
      allowedHosts: ["cdn.test"],
    });
    const [file = assert.fail()] = await repository.list("hf://org/gated@c0ffee", undefined, signal);
    const nothing = async () => undefined;
    return text(
      streamRemoteFile(file, {
        get: repository.get,
        renew: nothing,
        onProblem: nothing,
        signal,
        rangeBytes: 3,
      }),
    );
  }

  it("gets a new link for each range, and for one that has expired", async () => {
    assert.equal(await read(listing(), linkTo("abc---"), linkTo("expired"), linkTo("---def")), "abcdef");
  });

  it("verifies linked and uploaded files, and names no link in its errors", async () => {
    const message =
      /^https:\/\/huggingface.co\/org\/gated\/resolve\/c0ffee\/weights has the hash \w+, not \w+$/;
    await assert.rejects(read(listing(), linkTo("abcxyz"), linkTo("abcxyz")), { message });
    await assert.rejects(read(listing(), { content: Buffer.from("abcxyz") }), { message });
    await assert.rejects(read(listing(), { content: Buffer.from("abc") }), /has 3 bytes, not 6/);
    await assert.rejects(read(listing()), /new links are refused too \(https:\/\/huggingface.co/);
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
