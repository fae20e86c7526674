import assert from "node:assert/strict";
import type { IncomingMessage } from "node:http";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { describe, it } from "node:test";
import { streamRemoteFile } from "../../../src/storage/downloads/content.ts";
import { type FileFetcher, RateLimitError } from "../../../src/storage/downloads/get.ts";
import { listRemoteFiles } from "../../../src/storage/downloads/listing.ts";

const signal = new AbortController().signal;
const answer = (text: string, statusCode = 200) =>
  Object.assign(Readable.from([Buffer.from(text)]), {
    statusCode,
    headers: {},
  }) as unknown as IncomingMessage;
const file = { path: "", url: "https://hub.example.org/a", key: "a", size: 10 };

describe("a download from a hub", () => {
  it("asks for a very large file in ranges, and waits as long as a rate limit says", async () => {
    const [asked, problems]: [string[], (string | undefined)[]] = [[], []];
    const get: FileFetcher = async ({ offset = 0, last = 99 }) => {
      if (asked.push(`${offset}-${last}`) === 2) throw new RateLimitError(1);
      return answer("0123456789".slice(offset, last + 1), 206);
    };
    const reading = {
      get,
      signal,
      rangeBytes: 4,
      renew: async () => undefined,
      onProblem: (words?: string) => void problems.push(words),
    };
    assert.equal(`${await buffer(streamRemoteFile(file, reading))}`, "0123456789");
    assert.deepEqual(asked, ["0-3", "4-7", "4-7", "8-9"]);
    assert.ok(problems.some((words) => words?.startsWith("waiting 1 s: its rate limit")));
  });

  it("lists only the folder that is wanted, and takes only its files", async () => {
    const asked: string[] = [];
    const get: FileFetcher = async ({ url }) => {
      asked.push(url);
      return answer(
        JSON.stringify(
          ["sample/10BT/a", "sample/100BT/b"].map((path) => ({ type: "file", path, size: 1, oid: "1" })),
        ),
      );
    };
    const files = await listRemoteFiles(
      "hf://datasets/org/web@c0ffee",
      { get, signal, links: assert.fail as never },
      { path: "sample/10BT" },
    );
    assert.deepEqual(asked, [
      "https://huggingface.co/api/datasets/org/web/tree/c0ffee/sample?recursive=true",
    ]);
    assert.deepEqual(
      files.map(({ path, url }) => [path, url.split("c0ffee")[1]]),
      [["a", "/sample/10BT/a"]],
    );
  });
});
