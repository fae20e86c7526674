import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import {
  inputLinksSchema,
  linkTo,
  MAX_LINK_BYTES,
  parseTaskFile,
  remoteInputsSchema,
} from "@dekuper/protocol";
import { unless } from "../../../../test/lib/needs.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { encodeKey } from "../../src/node/bucket/address.ts";
import { Bucket, locateBucket } from "../../src/node/bucket/bucket.ts";
import { checkCheckpointBucket } from "../../src/node/bucket/checkpoints.ts";
import { checkOutputTarget, copyResult } from "../../src/node/results.ts";
import { pinRemoteInputs } from "../../src/node/sources/table.ts";
import { type S3Server, startS3 } from "../s3-server.ts";

const skip = unless("python-venv");
let s3: S3Server;
if (!skip) {
  s3 = await startS3();
  after(() => s3.close());
}

const read = (inputs: string, env: S3Server["env"]) =>
  pinRemoteInputs({ file: parseTaskFile(`name: a\nresources: { duration: 1h }\ninputs: ${inputs}\n`), env });

describe("inputs from a bucket", { skip }, () => {
  before(async () => {
    await s3.request("/my-data", { method: "PUT" });
    for (const path of [
      "/my-data/train/",
      "/my-data/train/a%20b%2Bc(1).bin",
      "/my-data/train/sub/%C3%BC.txt",
      "/my-data/training",
    ])
      assert.ok((await s3.request(path, { method: "PUT", body: path })).ok);
  });

  it("become links that need no login, and expire within an hour", async () => {
    const found = await read("[data, s3://my-data/train/, { from: s3://my-data/training, to: one }]", s3.env);
    assert.deepEqual(remoteInputsSchema.parse(found.remoteInputs), found.remoteInputs);
    assert.deepEqual(
      found.remoteInputs.map(({ to }) => to),
      ["train", "one"],
    );
    const fetched = new Map<string, string>();
    for (const { from } of found.remoteInputs) {
      const { query, files } = inputLinksSchema.parse(await found.signInputs?.({ from, first: 0 }));
      const common = new URLSearchParams(query);
      assert.equal(common.get("X-Amz-Expires"), "3600");
      assert.ok(!query.includes("secret"));
      for (const { path, size, etag, signature } of files) {
        const link = linkTo(from.split("#")[0] ?? "", query, { path, signature });
        const answer = await fetch(link, { headers: { "If-Match": `"${etag}"` } });
        const text = await answer.text();
        assert.equal(Buffer.byteLength(text), size);
        fetched.set(decodeURIComponent(path), text);
      }
    }
    assert.deepEqual(
      [...fetched],
      [
        ["/a b+c(1).bin", "/my-data/train/a%20b%2Bc(1).bin"],
        ["/sub/ü.txt", "/my-data/train/sub/%C3%BC.txt"],
        ["", "/my-data/training"],
      ],
    );
  });

  it("are another version once a file there has changed", async () => {
    await s3.request("/my-data/changing", { method: "PUT", body: "old" });
    const versions = async () => (await read("[s3://my-data/changing]", s3.env)).remoteInputs[0]?.from;
    const before = await versions();
    assert.equal(await versions(), before);
    await s3.request("/my-data/changing", { method: "PUT", body: "new" });
    assert.notEqual(await versions(), before);
  });

  it("are refused with the bucket's own words, or with what is missing", async () => {
    await assert.rejects(read("[s3://none-such/a]", s3.env), {
      code: "BUCKET_REFUSED",
      message: /NoSuchBucket/,
    });
    await assert.rejects(read("[s3://my-data/tra]", s3.env), { code: "INPUT_MISSING" });
    await assert.rejects(read("[s3://My_Data]", s3.env), { code: "TASK_FILE_INVALID" });
    const { AWS_ACCESS_KEY_ID: _, ...stranger } = s3.env;
    await assert.rejects(checkOutputTarget("s3://my-data", stranger), { code: "LOGIN_MISSING" });
  });

  it("become several pages of links if there are many, each as large as a request may be", async () => {
    await s3.request("/many", { method: "PUT" });
    const name = (at: number) => `${at}`.padStart(2, "0") + encodeURIComponent("ü".repeat(500));
    for (let at = 0; at < 35; at++) await s3.request(`/many/${name(at)}`, { method: "PUT", body: "x" });
    const found = await read("[s3://many]", s3.env);
    const from = found.remoteInputs[0]?.from ?? "";
    const paths: string[] = [];
    for (let total = 1; paths.length < total;) {
      const page = inputLinksSchema.parse(await found.signInputs?.({ from, first: paths.length }));
      assert.ok(JSON.stringify(page).length < MAX_LINK_BYTES);
      assert.equal(page.first, paths.length);
      total = page.total;
      paths.push(...page.files.map(({ path }) => path));
    }
    assert.deepEqual(
      paths,
      Array.from({ length: 35 }, (_, at) => `/${name(at)}`),
    );
  });
});

it("a bucket of AWS is asked in its own region", async () => {
  const request = async () =>
    new Response(null, { status: 403, headers: { "x-amz-bucket-region": "eu-north-1" } });
  const place = async (name: string) =>
    (await locateBucket(name, { region: "us-east-1" }, undefined, request)).base;
  assert.equal(await place("data"), "https://data.s3.eu-north-1.amazonaws.com");
  assert.equal(await place("my.data"), "https://s3.eu-north-1.amazonaws.com/my.data");
});

it("a result is copied into a bucket, a large file in parts", { skip }, async () => {
  const large = Buffer.alloc(40 * 2 ** 20, "0123456789");
  const folder = scratchFolder({
    "output/sub/a b+ü.bin": large,
    "output/empty": "",
    ".dekuper/state": "own",
  });
  await s3.request("/mine", { method: "PUT" });
  let sent = 0;
  const onProgress = (done: number) => {
    sent = done;
  };
  await copyResult({ folder, to: "s3://mine/runs/one", env: s3.env, onProgress });
  assert.equal(sent, large.length);
  const bucket = await Bucket.open("mine", s3.env);
  const keys = (await bucket.list("", 10)).map(({ key, size }) => [key, size]);
  assert.deepEqual(keys, [
    ["runs/one/output/empty", 0],
    ["runs/one/output/sub/a b+ü.bin", large.length],
  ]);
  const copy = await s3.request(`/mine/runs/one/output/sub/${encodeURIComponent("a b+ü.bin")}`);
  assert.ok(large.equals(Buffer.from(await copy.arrayBuffer())));
  await assert.rejects(copyResult({ folder, to: "s3://none-such", env: s3.env }), {
    code: "BUCKET_REFUSED",
  });
  await assert.rejects(checkOutputTarget("s3://none-such/x", s3.env), { message: /NoSuchBucket/ });
  await checkOutputTarget("s3://mine/new", s3.env);
});

it("the check of a checkpoint bucket leaves no file behind, and refuses a missing bucket", {
  skip,
}, async () => {
  await s3.request("/saves", { method: "PUT" });
  assert.equal(await checkCheckpointBucket("s3://saves/a b", s3.env), "127.0.0.1");
  assert.deepEqual(await (await Bucket.open("saves", s3.env)).list("", 10), []);
  await assert.rejects(checkCheckpointBucket("s3://none-such", s3.env), { message: /NoSuchBucket/ });
});

it("a listing has all files, whatever their names are", { skip }, async () => {
  await s3.request("/songs", { method: "PUT" });
  const keys = Array.from({ length: 3 }, (_, at) => `R&B men's <+%>/${`${at}`.padStart(4, "0")}`);
  for (const key of keys) await s3.request(`/songs/${encodeKey(key)}`, { method: "PUT", body: "x" });
  const files = await (await Bucket.open("songs", s3.env)).list("R&B men's <+%>/", 2_000);
  assert.deepEqual(
    files.map(({ key }) => key),
    keys,
  );
});

it("a bucket that everyone can read gets the logs only if the task file asks", { skip }, async () => {
  const Statement = [
    { Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::shown/*" },
  ];
  for (const name of ["shown", "hidden"]) await s3.request(`/${name}`, { method: "PUT" });
  await s3.request("/shown?policy", {
    method: "PUT",
    body: JSON.stringify({ Version: "2012-10-17", Statement }),
  });
  const logs = { log: "0", "logs/worker-1.log": "1" };
  const copy = async (name: string, path: string, files: Record<string, string>, publicLog?: boolean) => {
    const to = `s3://${name}/${path}`;
    const { isLogWithheld } = await copyResult({ folder: scratchFolder(files), to, publicLog, env: s3.env });
    const copied = await (await Bucket.open(name, s3.env)).list(`${path}/`, 10);
    return [isLogWithheld, copied.map(({ key, size }) => `${key} ${size}`)];
  };
  assert.deepEqual(await copy("shown", "a", { ...logs, "output/x": "x" }), [true, ["a/output/x 1"]]);
  assert.deepEqual(await copy("shown", "b", logs), [true, []]);
  assert.deepEqual(await copy("shown", "c", { log: "0" }, true), [false, ["c/log 1"]]);
  assert.deepEqual(await copy("hidden", "d", { log: "0", "output/x": "x" }), [
    false,
    ["d/log 1", "d/output/x 1"],
  ]);
  assert.deepEqual(await copy("hidden", "e", logs), [false, ["e/log 1", "e/logs/worker-1.log 1"]]);
});
