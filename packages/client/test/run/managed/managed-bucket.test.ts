import { deepEqual, doesNotMatch, equal, match, notEqual, ok, rejects, throws } from "node:assert/strict";
import { describe, it } from "node:test";
import { GetObjectCommand, PutObjectCommand, S3Client } from "@aws-sdk/client-s3";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";
import { NO_COPY } from "@dekuper/protocol";
import { zeroHash } from "viem";
import { systemClock } from "../../../src/base/clock.ts";
import { leaseFolderOf } from "../../../src/data/bucket-checkpoints.ts";
import { type PresignedFolder, presignedBucket } from "../../../src/data/presigned-bucket.ts";
import { withSuccessor } from "../../../src/lease/order/successor.ts";
import { leaseAt } from "../../../src/model/run.ts";
import { checkpointBucket } from "../../../src/node/bucket/checkpoints.ts";
import { bucketOf, ownerOf, planBucketAccess, presignFolders } from "../../../src/run/managed/bucket.ts";
import { planControllerExtension } from "../../../src/run/managed/extension.ts";
import { newRecord } from "../../../src/run/phase.ts";
import type { RunRecord } from "../../../src/run/record.ts";
import { aRun, aSpec } from "../../builders.ts";

const DAY = 86_400;
const endpoint = "http://127.0.0.1:1";
const env = {
  AWS_ENDPOINT_URL: endpoint,
  AWS_ACCESS_KEY_ID: "me",
  AWS_SECRET_ACCESS_KEY: "hush",
  HOME: "/nonexistent",
};
const files = { bucket: (address: string) => checkpointBucket(address, env) };
const spec = aSpec({ checkpoints: "s3://mine/saves" });
const run = { ...aRun(), spec };
const record = newRecord({
  id: run.taskId,
  consumer: run.consumer,
  name: "train",
  createdAt: 0,
  task: { spec, prepaid: 1 },
  managedBucket: {},
});

async function presign(records: RunRecord[], earlier?: RunRecord): Promise<Map<string, PresignedFolder>> {
  const folders = new Map<string, PresignedFolder>();
  for await (const entry of presignFolders(files, records, earlier ? [earlier] : [], DAY))
    folders.set(...entry);
  return folders;
}

describe("a managed run with a bucket", () => {
  const plan = (days: number, loginSeconds?: number, chosen = {}) =>
    planBucketAccess(days * DAY, loginSeconds, { hasDisk: false, sharesLogin: false, ...chosen });

  it("needs a disk or the user's consent to last more than seven days", () => {
    deepEqual(plan(7), { access: "presigned", seconds: 7 * DAY, hasFallback: false });
    throws(() => plan(30), { code: "USAGE", hint: /--controller-disk.*--share-bucket-login/ });
    deepEqual(plan(30, undefined, { hasDisk: true }), { ...plan(7), hasFallback: true });
    equal(plan(30, undefined, { sharesLogin: true }).access, "login");
  });

  it("cannot outlast a temporary login, even if that is shared", async () => {
    throws(() => plan(1, 3_600, { sharesLogin: true }), { message: /temporary login, in about 1h/ });
    ok(await ownerOf(checkpointBucket("s3://mine", { ...env, AWS_SESSION_TOKEN: "t" })).loginExpiry());
    equal(await ownerOf(files.bucket("s3://mine")).loginExpiry(), undefined);
    const dated = { ...env, AWS_SESSION_TOKEN: "t", AWS_CREDENTIAL_EXPIRATION: "2033-05-18T03:33:20+00:00" };
    equal(await ownerOf(checkpointBucket("s3://mine", dated)).loginExpiry(), 2_000_000_000);
  });

  it("is not extended beyond its URLs", async () => {
    const account = { now: () => 0, access: () => ({ market: { lease: async () => undefined } }) };
    const managed = { controller: { lease: leaseAt(run, 0) }, managedBucket: { until: 7 * DAY } };
    const extend = (days: number) =>
      planControllerExtension(account as never, { record: managed, timeLimitAt: DAY } as never, days * DAY);
    await extend(6);
    await rejects(extend(7), { code: "NOT_ALLOWED", message: /expire in 7d/ });
  });

  it("has URLs for a separate folder at each provider, and no secret key in them", async () => {
    const folders = await presign([record]);
    doesNotMatch(JSON.stringify([...folders]), /hush/);
    const open = (expiresAt: number) =>
      presignedBucket(async (name) => folders.get(name), expiresAt, systemClock);
    const bucket = bucketOf({ bucket: () => open(Infinity) }, record);
    ok(bucket);
    const moved = withSuccessor(run, 0, { ...leaseAt(run, 0), taskId: zeroHash });
    const [first = "", second = ""] = [run, moved].map((one) =>
      leaseFolderOf(bucket, moved, leaseAt(one, 0)),
    );
    notEqual(first, second);
    match((await bucket.signWrites(second, 512, 1)).base, /mine\/saves\/0x\w{8}\/lease-1\/$/);
    match(await bucket.signRead(`${first}/7`), /lease-0\/7\?.*X-Amz-Expires=86400/);
    await rejects(bucket.signWrites("other", 512, 1), /are used up/);
    await rejects(open(0).signWrites(first, 512, 1), /have expired/);
    equal(await open(0).read(`${first}/0`, 0, 1), undefined);
  });

  it("can only read the folders of the run that it resumes from", async () => {
    const folders = [...(await presign([], { ...record, run }))];
    deepEqual(
      folders.map(([, urls]) => Object.keys(urls)),
      [["read"]],
    );
  });
});

it("URLs that are presigned in bulk have the signatures of the AWS SDK", async (t) => {
  t.mock.timers.enable({ apis: ["Date"], now: 1_800_000_000_000 });
  const [folder, sessionToken] = ["my runs/é+(1)*~", "a/b+c="];
  const bucket = checkpointBucket(`s3://mine/${folder}`, { ...env, AWS_SESSION_TOKEN: sessionToken });
  const client = new S3Client({
    endpoint,
    region: "us-east-1",
    forcePathStyle: true,
    credentials: { accessKeyId: "me", secretAccessKey: "hush", sessionToken },
    requestChecksumCalculation: "WHEN_REQUIRED",
    responseChecksumValidation: "WHEN_REQUIRED",
  });
  const file = { Bucket: "mine", Key: `${folder}/a/2` };
  const put = new PutObjectCommand(file);
  put.middlewareStack.add(
    (next) => (args) => {
      (args.request as { headers: Record<string, string> }).headers[NO_COPY.name] = NO_COPY.value;
      return next(args);
    },
    { step: "build" },
  );
  const options = { expiresIn: DAY, unhoistableHeaders: new Set([NO_COPY.name]) };
  const urls = [
    await getSignedUrl(client, put, options),
    await getSignedUrl(client, new GetObjectCommand(file), options),
  ];
  const grants = [await bucket.signWrites("a", 3, DAY), await ownerOf(bucket).signReads("a", 3, DAY)];
  deepEqual(
    grants.map(({ signatures }) => signatures[2]),
    urls.map((url) => new URL(url).searchParams.get("X-Amz-Signature")),
  );
});
