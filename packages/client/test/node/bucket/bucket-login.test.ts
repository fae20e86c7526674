import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { linkTo } from "@dekuper/protocol";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { Bucket } from "../../../src/node/bucket/bucket.ts";
import { bucketLogin } from "../../../src/node/bucket/login.ts";
import { checkOutputTarget } from "../../../src/node/results.ts";

const KEYS = { AWS_ACCESS_KEY_ID: "someone", AWS_SECRET_ACCESS_KEY: "secret", HOME: "/nonexistent" };
const withConfig = (config: string, more = {}) => ({
  HOME: scratchFolder({ ".aws/config": config }),
  ...more,
});

async function aStore(t: TestContext, answer: RequestListener): Promise<string> {
  const server = createServer(answer).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

describe("the login for buckets", () => {
  it("has the profile, the endpoint and the style of addresses that aws would take", async () => {
    const config = `[default]\naws_access_key_id = wrong\naws_secret_access_key = wrong
[profile lab]\naws_access_key_id = LAB\naws_secret_access_key = secret\nservices = own\ns3 =\n  addressing_style = virtual
[services own]\ns3 =\n  endpoint_url = https://store.example.org\n`;
    const bucket = await Bucket.open("data", withConfig(config, { AWS_DEFAULT_PROFILE: "lab" }));
    assert.equal(bucket.addressOf("a"), "https://data.store.example.org/a");
    assert.match((await bucket.linksTo(["a"])).query, /Credential=LAB/);
  });

  it("is renewed before it expires", async () => {
    const program = `console.log(JSON.stringify({ Version: 1, AccessKeyId: "K" + process.pid, SecretAccessKey: "s",
      Expiration: new Date(Date.now() + 60_000) }))`;
    const command = `${process.execPath} ${join(scratchFolder({ "login.js": program }), "login.js")}`;
    const env = withConfig(
      `[default]\nendpoint_url = https://store.example.org\ncredential_process = ${command}\n`,
    );
    const bucket = await Bucket.open("data", env);
    const keyOf = async () => /Credential=(K\d+)/.exec((await bucket.linksTo(["a", "b"])).query)?.[1];
    assert.notEqual(await keyOf(), await keyOf());
  });

  it("says what is wrong with one that is configured", async (t) => {
    const config =
      "[default]\nsso_start_url = https://sso.example.org\nsso_region = eu-west-1\nsso_account_id = 1\nsso_role_name = r\n";
    const env = withConfig(config);
    t.mock.property(process, "env", env); // the library's part for SSO takes no other
    await assert.rejects(bucketLogin(env), { code: "LOGIN_MISSING", message: /sso login/ });
    await assert.rejects(bucketLogin(withConfig(config, { AWS_PROFILE: "typo" })), {
      message: /profile typo/,
    });
  });

  it("is not needed for a public bucket", async (t) => {
    const AWS_ENDPOINT_URL = await aStore(t, ({ url, headers }, response) => {
      const isOpen =
        url?.startsWith("/open") && headers.authorization === undefined && !url.includes("X-Amz");
      response.writeHead(isOpen ? 200 : 403);
      response.end(
        isOpen
          ? "<ListBucketResult><KeyCount>0</KeyCount></ListBucketResult>"
          : "<Error><Code>AccessDenied</Code></Error>",
      );
    });
    const open = (name: string) => Bucket.open(name, { AWS_ENDPOINT_URL, HOME: "/nonexistent" });
    const bucket = await open("open");
    assert.deepEqual(await bucket.list("", 1), []);
    const { query, signatures } = await bucket.linksTo(["a"]);
    assert.ok(
      (await fetch(linkTo(bucket.addressOf("a"), query, { path: "", signature: signatures[0] ?? "" }))).ok,
    );
    await assert.rejects((await open("closed")).list("", 1), { code: "LOGIN_MISSING" });
  });
});

describe("a bucket for results", () => {
  it("is refused before the hire if the login may only read it", async (t) => {
    const AWS_ENDPOINT_URL = await aStore(t, ({ method }, response) =>
      response
        .writeHead(method === "GET" ? 200 : 403)
        .end("<Error><Code>AccessDenied</Code><Message>No</Message></Error>"),
    );
    await assert.rejects(checkOutputTarget("s3://mine/results", { ...KEYS, AWS_ENDPOINT_URL }), {
      code: "BUCKET_REFUSED",
      message: /AccessDenied/,
    });
  });

  it("gets a part again whose connection has broken", async (t) => {
    const parts: string[] = [];
    const AWS_ENDPOINT_URL = await aStore(t, (request, response) => {
      const part = /partNumber=(\d)/.exec(request.url ?? "")?.[1];
      if (part !== undefined && parts.push(part) === 2) return void request.socket.resetAndDestroy();
      request
        .resume()
        .once("end", () =>
          response.setHeader("etag", '"e"').end("<R><UploadId>u</UploadId><ETag>e</ETag></R>"),
        );
    });
    const size = 40 * 2 ** 20;
    const folder = scratchFolder({ large: Buffer.alloc(size) });
    await (await Bucket.open("mine", { ...KEYS, AWS_ENDPOINT_URL })).put(
      "large",
      join(folder, "large"),
      size,
      () => undefined,
    );
    assert.deepEqual([parts.length, new Set(parts).size], [4, 3]);
  });
});
