import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { BundleInfo, Digest, Manifest, RunStatus, TaskSpec } from "@dekuper/protocol";
import { stringToBytes } from "viem";
import { stageCheckpoint } from "../../src/data/checkpoint.ts";
import { taskKeyOf } from "../../src/model/keys.ts";
import { newRecord } from "../../src/run/phase.ts";
import { collectFinalCheckpoints } from "../../src/run/steps/collect-checkpoints.ts";
import type { StepContext } from "../../src/run/steps/context.ts";
import { aRun, aSpec } from "../builders.ts";
import { aBundle } from "../bundle-builder.ts";
import { copyCheckpoint, memoryCheckpoints } from "../memory-stores.ts";
import { key, taskId } from "../watch-builders.ts";

const taskKey = taskKeyOf(key, aSpec().salt);
const chunks = new Map<Digest, Uint8Array>();
const get = async (_: unknown, name: Digest): Promise<Uint8Array> => chunks.get(name) as Uint8Array;
const aCheckpoint = async (model: string, takenAt: number): Promise<BundleInfo> => ({
  ...(await aBundle(taskKey, [{ files: { model } }], chunks)),
  takenAt,
});
const [early, last] = [await aCheckpoint("early", 1), await aCheckpoint("last", 2)];

interface Ending {
  readonly spec?: Partial<TaskSpec>;
  /** What the provider says about its upload, at each request. The last answer repeats. */
  readonly uploads?: readonly RunStatus["bucket"][];
  /** What the bucket has once the provider has given its last answer. */
  readonly inBucket?: BundleInfo;
}

/** Collects the checkpoint of a success, and tells whether it was downloaded. */
async function isDownloaded({ spec, uploads = [], inBucket }: Ending): Promise<boolean> {
  const answers = [...uploads];
  const statusOf = (bucket: RunStatus["bucket"]) =>
    ({ phase: "over", result: { statement: { outcome: "Success" } }, checkpoint: last, bucket }) as RunStatus;
  const ask = async () => statusOf(answers.length > 1 ? answers.shift() : answers[0]);
  const read = async (path: string): Promise<Uint8Array | undefined> => {
    if (inBucket === undefined || answers.length > 1 || !path.endsWith("/0")) return undefined;
    const manifest: Manifest = { version: 1, sequence: 0, checkpoint: inBucket, packs: [] };
    return (await taskKey.seal(stringToBytes(JSON.stringify(manifest)))).bytes;
  };
  let now = 0;
  const sleep = async (ms: number): Promise<void> => {
    now += ms;
  };
  const clock = { now: () => now, sleep };
  const store = memoryCheckpoints();
  const run = {
    ...aRun(),
    spec: aSpec({ ...(uploads.length > 0 && { checkpoints: "s3://mine" }), ...spec }),
  };
  const context = {
    account: { host: { clock, files: { checkpoints: () => () => store, bucket: () => ({ read }) } } },
    access: { key, links: { ask, get } },
    record: newRecord({ id: taskId, consumer: key.account.address, name: "train", createdAt: 0, run }),
    signal: new AbortController().signal,
    emit: () => undefined,
  } as unknown as StepContext;
  await collectFinalCheckpoints(context, [statusOf(uploads[0])]);
  return (await store.newest())?.digest === last.digest;
}

describe("the final checkpoint of a success", () => {
  const uploading = { grantedAt: 1, checkpoint: early };

  for (const [when, ending] of Object.entries<Ending>({
    "by default": {},
    "if its upload fails": { uploads: [{ ...uploading, problem: "refused" }], inBucket: early },
    "if its upload never ends": { uploads: [uploading], inBucket: early },
    "if only its provider says that the bucket has it": { uploads: [{ grantedAt: 0 }], inBucket: early },
  }))
    it(`is downloaded ${when}`, async () => assert.equal(await isDownloaded(ending), true));

  for (const [when, ending] of Object.entries<Ending>({
    "if the task skips it": { spec: { skipsFinalCheckpoint: true } },
    "once it has reached the bucket": {
      uploads: [uploading, uploading, uploading, { grantedAt: 0 }],
      inBucket: last,
    },
  }))
    it(`is not downloaded ${when}`, async () => assert.equal(await isDownloaded(ending), false));

  it("is not replaced by an earlier one that a supervisor was still copying", async () => {
    const store = memoryCheckpoints();
    const { signal } = new AbortController();
    const from = { links: { get }, key, node: key.account.address, store, mostBytes: 2 ** 20, signal };
    const commitEarly = await stageCheckpoint({ ...from, checkpoint: early });
    await copyCheckpoint({ ...from, checkpoint: last });
    await commitEarly();
    assert.equal((await store.newest())?.digest, last.digest);
  });
});
