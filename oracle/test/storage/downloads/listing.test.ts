import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { InputLinks } from "@dekuper/protocol";
import { PermanentDownloadError } from "../../../src/storage/downloads/failures.ts";
import { listRemoteFiles, type ReadListingPage } from "../../../src/storage/downloads/listing.ts";

const unfit = (words: RegExp) => (error: unknown) =>
  error instanceof PermanentDownloadError && words.test(error.message);

describe("the listing of a repository", () => {
  const files = (...paths: string[]): string =>
    JSON.stringify(paths.map((path) => ({ type: "file", path, size: 1, oid: "00" })));
  /** `pages`: body and `Link` header, by the cursor that asks for them. */
  const list = async (pages: Readonly<Record<string, readonly [string, string?]>>): Promise<string[]> => {
    const get: ReadListingPage = async (url) => {
      const [text, link = ""] = pages[new URL(url).searchParams.get("cursor") ?? ""] ?? assert.fail(url);
      return { text, link };
    };
    const links = async () => assert.fail("it is public");
    return (await listRemoteFiles(`hf://org/base@${"0".repeat(40)}`, { get, links })).map(({ path }) => path);
  };

  it("follows the next page in each form of the Link header", async () => {
    for (const link of [
      "<?cursor=2>; rel=next",
      '<?cursor=0>; rel="prev", <?cursor=2>; type="application/json"; REL="next last"',
    ])
      assert.deepEqual(await list({ "": [files("a"), link], 2: [files("b"), '<?cursor=0>; rel="prev"'] }), [
        "a",
        "b",
      ]);
  });

  it("covers only the folder that is wanted, and has only its files", async () => {
    const get: ReadListingPage = async (url) => {
      assert.equal(url, "https://huggingface.co/api/datasets/org/web/tree/c0ffee/sample?recursive=true");
      return { text: files("sample/10BT/a b", "sample/100BT/b"), link: "" };
    };
    const listed = await listRemoteFiles(
      "hf://datasets/org/web@c0ffee",
      { get, links: () => assert.fail() },
      { path: "sample/10BT" },
    );
    assert.deepEqual(
      listed.map(({ path, url, hash }) => [path, url.split("c0ffee")[1], hash]),
      [["a b", "/sample/10BT/a%20b", { kind: "sha1", hex: "00", head: "blob 1\0" }]],
    );
  });

  it("fails if pages or files repeat, or if a page is no listing", async () => {
    const next = '<?cursor=2>; rel="next"';
    await assert.rejects(list({ "": [files("a"), next], 2: [files("b"), next] }), unfit(/repeats a page/));
    await assert.rejects(list({ "": [files("a"), next], 2: [files("a")] }), unfit(/repeats "a"/));
    for (const body of ['{"error":"busy"}', '""', '[{"path":"b"}]', '[{"type":"file","path":"b"}]'])
      await assert.rejects(list({ "": [files("a"), next], 2: [body] }), unfit(/no listing/));
  });

  it("fails in a way that the node retries if a page is cut off", async () => {
    await assert.rejects(list({ "": [files("a", "b").slice(0, -9)] }), SyntaxError);
  });
});

it("the links to a bucket's files are refused unless they hold each file once", async () => {
  const from = "https://data.example.org/train";
  const page = (first: number, total: number, ...names: string[]): InputLinks => ({
    ...{ from, first, total, query: "" },
    files: names.map((name) => ({ path: `/${name}`, size: 1, etag: "e", signature: "5e" })),
  });
  const get: ReadListingPage = async () => assert.fail("listing downloads nothing");
  for (const second of [
    page(1, 2, "b"),
    page(1, 3),
    page(2, 3, "c"),
    page(1, 3, "a", "b"),
    page(1, 3, "b", "c", "d"),
  ]) {
    const links = async (first: number) => (first === 0 ? page(0, 3, "a") : second);
    await assert.rejects(listRemoteFiles(`${from}#listing=00`, { get, links }), PermanentDownloadError);
  }
});
