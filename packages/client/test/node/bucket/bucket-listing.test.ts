import { deepEqual, equal, rejects } from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { after, describe, it } from "node:test";
import { Bucket } from "../../../src/node/bucket/bucket.ts";

const file = (key: string): string =>
  `<Contents><Key>${key}</Key><ETag>&#34;e&quot;</ETag><Size>1</Size></Contents>`;
const page = (inner: string, token?: string): string =>
  `<?xml version="1.0"?>\n<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">${inner}` +
  `<IsTruncated>${token !== undefined}</IsTruncated>` +
  `${token ? `<NextContinuationToken>${token}</NextContinuationToken>` : ""}</ListBucketResult>\n`;

describe("the listing of a bucket", async () => {
  /** The answers by the token that asks for them. */
  let pages: Readonly<Record<string, string | ((response: ServerResponse) => void)>> = {};
  const server = createServer((request, response) => {
    const answer = pages[new URLSearchParams(request.url?.split("?")[1]).get("continuation-token") ?? ""];
    if (typeof answer === "function") answer(response);
    else response.end(answer);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  after(() => server.close());
  const bucket = await Bucket.open("data", {
    AWS_ENDPOINT_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    AWS_ACCESS_KEY_ID: "someone",
    AWS_SECRET_ACCESS_KEY: "secret",
  });
  const list = (answers: typeof pages) => {
    pages = answers;
    return bucket.list("d/", 100);
  };

  it("follows tokens with XML escapes, also over an empty page", async () => {
    const files = await list({
      "": page(file("d/1"), "R&amp;B men&#39;s &#x3c;&apos;&gt; &amp;amp;"),
      "R&B men's <'> &amp;": page("", "<![CDATA[a&amp;]]>"),
      "a&amp;": page(file("d/2")),
    });
    deepEqual(
      files,
      ["d/1", "d/2"].map((key) => ({ key, size: 1, etag: "e" })),
    );
  });

  it("decodes keys as addresses only if the page says that they are", async () => {
    equal((await list({ "": page(file("d/a+b&amp;100%")) }))[0]?.key, "d/a+b&100%");
    equal(
      (await list({ "": page(`${file("d/a+b%26")}<EncodingType>url</EncodingType>`) }))[0]?.key,
      "d/a b&",
    );
  });

  const first = page(file("d/1"), "next");
  const breaksOff = (response: ServerResponse): void =>
    void response
      .writeHead(200, { "content-length": 1000 })
      .write("<ListBucketResult>", () => response.destroy());
  const faults: Readonly<Record<string, readonly [typeof pages, RegExp]>> = {
    "a truncated page has no token": [{ "": page(file("d/1"), "") }, /has no token/],
    "a full page does not say whether more follow": [
      { "": `<ListBucketResult>${file("d/1").repeat(1_000)}</ListBucketResult>` },
      /does not say/,
    ],
    "a token repeats": [{ "": first, next: page(file("d/2"), "next") }, /repeats the token/],
    "the store begins again": [{ "": first, next: page(file("d/1")) }, /repeats "d\/1"/],
    "a body ends early": [{ "": first, next: page(file("d/2")).slice(0, -30) }, /cut off/],
    "a connection breaks": [{ "": first, next: breaksOff }, /does not answer: aborted/],
    "a page is a web page": [{ "": first, next: "<html>Sign in</html>" }, /no listing/],
    "a page is empty": [{ "": first, next: "" }, /no listing/],
    "a page has fewer files than it counts": [
      { "": page(`<KeyCount>2</KeyCount>${file("d/1")}`) },
      /announces 2/,
    ],
    "a file has no size": [{ "": page("<Contents><Key>d/1</Key></Contents>") }, /no size/],
    "a file is of another folder": [{ "": page(file("e/1")) }, /another folder/],
  };
  for (const [title, [answers, message]] of Object.entries(faults))
    it(`fails if ${title}`, () => rejects(list(answers), { code: "BUCKET_REFUSED", message }));
});

it("links are signed as AWS's own library signs them", async (context) => {
  context.mock.timers.enable({ apis: ["Date"], now: Date.UTC(2026, 0, 1) });
  const bucket = await Bucket.open("b", {
    AWS_ENDPOINT_URL: "https://s3.eu-west-1.amazonaws.com",
    AWS_REGION: "eu-west-1",
    AWS_ACCESS_KEY_ID: "AK",
    AWS_SECRET_ACCESS_KEY: "SK",
    AWS_SESSION_TOKEN: "to+k/en==",
  });
  const { signatures } = await bucket.linksTo(["train/a b+c(1)ü.bin"]);
  // botocore 1.45.6, S3SigV4QueryAuth on the same query
  deepEqual(signatures, ["073d10018da188274253d7529c1fb06233f35307ec4bcf525fefbdd988a792b4"]);
});
