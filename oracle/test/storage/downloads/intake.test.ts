import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { Readable } from "node:stream";
import { describe, it } from "node:test";
import type { Digest, InputLinks } from "@dekuper/protocol";
import {
  type FileFetcher,
  PermanentDownloadError,
  UrlExpiredError,
} from "../../../src/storage/downloads/get.ts";
import { downloadFiles, type StoredFile } from "../../../src/storage/downloads/intake.ts";
import { filesFromPresignedUrls, listRemoteFiles } from "../../../src/storage/downloads/listing.ts";

const COMMIT = "0123456789012345678901234567890123456789";
const MIB = 2 ** 20;
const signal = new AbortController().signal;
const hashOf = (kind: string, ...texts: (string | Buffer)[]) => {
  const hash = createHash(kind);
  for (const text of texts) hash.update(text);
  return hash.digest("hex");
};

/** A site that answers with these files by URL. Each download breaks off in the middle, once. */
function site(files: Readonly<Record<string, string | Buffer>>, headers: Record<string, string> = {}) {
  const broken = new Set<string>();
  const asked: string[] = [];
  const get: FileFetcher = async ({ url, offset = 0 }) => {
    asked.push(`${url} ${offset}`);
    const text = files[url];
    if (text === undefined) throw new PermanentDownloadError("it answered 404");
    const bytes = Buffer.from(text).subarray(offset);
    const isCut = url.includes("/resolve/") && !broken.has(url);
    broken.add(url);
    const body = async function* () {
      yield bytes.subarray(0, bytes.length / 2);
      if (isCut) throw new Error("the connection broke");
      yield bytes.subarray(bytes.length / 2);
    };
    return Object.assign(Readable.from(body()), {
      statusCode: offset > 0 ? 206 : 200,
      headers: url.includes("&cursor") ? {} : headers,
    }) as unknown as IncomingMessage;
  };
  return { get, asked };
}

/** Takes files in, and returns the plain bytes of each by its key. */
async function taken(
  files: Awaited<ReturnType<typeof listRemoteFiles>>,
  get: FileFetcher,
  renew: () => Promise<void> = async () => undefined,
): Promise<Map<string, Buffer>> {
  const parts = new Map<Digest, Buffer>();
  const stored: StoredFile[] = [];
  await downloadFiles(files, {
    get,
    signal,
    renew,
    keep: async (plain) => {
      const name: Digest = `0x${hashOf("sha256", Buffer.from(plain))}`;
      parts.set(name, Buffer.from(plain));
      return name;
    },
    onStored: async (complete) => void stored.push(...complete),
    onBytes: () => undefined,
    onProblem: () => undefined,
  });
  const contentOf = ({ pieces }: StoredFile) =>
    Buffer.concat(
      pieces.map(([name, at, length]) => parts.get(name)?.subarray(at, at + length) ?? Buffer.of()),
    );
  return new Map(stored.map((file) => [file.key, contentOf(file)]));
}

describe("downloads", { concurrency: true }, () => {
  it("take in a repository of several pages, although each file breaks off", async () => {
    const config = '{"layers": 2}';
    const weights = Buffer.alloc(20 * MIB, "weights ");
    const list = `https://huggingface.co/api/models/org/base/tree/${COMMIT}?recursive=true`;
    const file = (name: string) => `https://huggingface.co/org/base/resolve/${COMMIT}/${name}`;
    const oid = hashOf("sha1", `blob ${config.length}\0`, config);
    const lfs = { oid: hashOf("sha256", weights) };
    const { get, asked } = site(
      {
        [list]: JSON.stringify([
          { type: "directory", path: "sub" },
          { type: "file", path: "config.json", size: config.length, oid },
        ]),
        [`${list}&cursor=2`]: JSON.stringify([
          { type: "file", path: "sub/a b.bin", size: weights.length, oid: "-", lfs },
        ]),
        [file("config.json")]: config,
        [file("sub/a%20b.bin")]: weights,
      },
      { link: `<${list}&cursor=2>; rel="next"` },
    );
    const links = async () => assert.fail("there is nothing private");
    const files = await listRemoteFiles(`hf://org/base@${COMMIT}`, { get, links, signal });
    assert.deepEqual(
      files.map(({ path }) => path),
      ["config.json", "sub/a b.bin"],
    );
    const found = await taken(files, get);
    assert.equal(String(found.get(`git:${oid}`)), config);
    assert.ok(found.get(`sha256:${lfs.oid}`)?.equals(weights));
    assert.ok(asked.includes(`${file("sub/a%20b.bin")} ${10 * MIB}`), "it goes on where it was");
  });

  it("refuse a file with another hash or size than it should have", async () => {
    const url = "https://example.org/a";
    const { get } = site({ [url]: "other" }, { "x-amz-server-side-encryption": "aws:kms" });
    const links = async () => assert.fail("it is public");
    const [file] = await listRemoteFiles(`${url}#sha256=${"ab".repeat(32)}`, { get, links, signal });
    assert.ok(file);
    await assert.rejects(taken([file], get), /example.org\/a has the hash d9298a10/);
    await assert.rejects(taken([{ ...file, size: 3 }], get), /it has more than 3 bytes/);
    // Only an ETag may differ, if the bucket encrypts with its owner's key. An empty file is never asked for.
    for (const size of [5, 0]) await taken([{ ...file, size, hash: { kind: "md5", hex: "00" } }], get);
  });

  it("ask for links page by page, and again when they have expired", async () => {
    const from = "https://my-data.example.org/train";
    const page = (first: number, date: number): InputLinks => ({
      from,
      first,
      total: 3,
      query: `X-Amz-Date=${date}`,
      files: [0, 1].slice(0, 3 - first).map((at) => ({
        path: `/${first + at}%2B`,
        size: 1,
        etag: hashOf("md5", `${first + at}`),
        signature: "5e",
      })),
    });
    const asked: number[] = [];
    const links = async (first: number) => {
      asked.push(first);
      return page(first, 1);
    };
    let date = 1;
    const get: FileFetcher = async ({ url }) => {
      if (!url.includes(`X-Amz-Date=${date}&X-Amz-Signature=5e`))
        throw new UrlExpiredError("the link has expired");
      const body = Readable.from([Buffer.from(url.slice(from.length + 1)[0] ?? "")]);
      return Object.assign(body, { statusCode: 200, headers: {} }) as unknown as IncomingMessage;
    };
    const files = await listRemoteFiles(`${from}#listing=00`, { get, links, signal });
    assert.deepEqual(asked, [0, 2]);
    assert.deepEqual(
      files.map(({ path }) => path),
      ["0+", "1+", "2+"],
    );
    date = 2;
    const found = await taken(files, get, async () => {
      const fresh = [
        ...filesFromPresignedUrls(from, page(0, 2)),
        ...filesFromPresignedUrls(from, page(2, 2)),
      ];
      for (const [at, { url }] of fresh.entries()) Object.assign(files[at] ?? {}, { url });
    });
    assert.deepEqual([...found.values()].map(String).sort(), ["0", "1", "2"]);
  });
});
