import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync, globSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import type { Digest, RunStatus, TaskSpec } from "@dekuper/protocol";
import type { Hex } from "viem";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { downloadAndCommit } from "../../src/data/download.ts";
import { memorySink } from "../../src/data/sink.ts";
import { fetchCheckpoint } from "../../src/lease/resume/fetch-checkpoint.ts";
import { findSavedWork } from "../../src/lease/resume/find-saved.ts";
import { taskKeyOf } from "../../src/model/keys.ts";
import { folderSink } from "../../src/node/folder-sink.ts";
import { createDiskFiles } from "../../src/node/host/files.ts";
import { checkpointDestination } from "../../src/node/result-checkpoint.ts";
import { resultFiles } from "../../src/node/result-files.ts";
import type { RecordStore } from "../../src/run/host.ts";
import { newRecord } from "../../src/run/phase.ts";
import type { StepContext } from "../../src/run/steps/context.ts";
import { deliverFinalCheckpoint } from "../../src/run/steps/deliver-checkpoint.ts";
import { aRun, aSpec } from "../builders.ts";
import { aBundle } from "../bundle-builder.ts";
import { key } from "../watch-builders.ts";

type Files = Readonly<Record<string, string>>;
const taskKey = taskKeyOf(key, aSpec().salt);

/** A result folder, into which runs with the same salt deliver their output and their workers' checkpoints. */
function aFolder(spec: Partial<TaskSpec> = {}) {
  const folder = join(scratchFolder(), "result");
  const files = createDiskFiles(scratchFolder(), {} as RecordStore, {});
  const chunks = new Map<Digest, Uint8Array>();
  const read = async (name: Digest) => chunks.get(name) as Uint8Array;
  const run = { ...aRun(), spec: aSpec(spec) };
  const recordOf = (id: Hex) =>
    newRecord({ id, consumer: key.account.address, name: "train", createdAt: 0, run, folder });
  const deliver = async (id: Hex, output: Files, ...workers: Files[]) => {
    const result = await aBundle(taskKey, [{ files: output, log: id }], chunks);
    const bundles = new Map([[0, { bundle: result.digest, read }]]);
    await downloadAndCommit({ key, bundles, sink: await folderSink(folder), hasLogs: true });
    const saved = workers.map((one) => ({ files: one }));
    const checkpoint = { ...(await aBundle(taskKey, saved, chunks)), takenAt: 5 };
    const context = {
      account: { host: { files } },
      access: { key, links: { get: (_: unknown, name: Digest) => read(name) } },
      record: recordOf(id),
      signal: new AbortController().signal,
      emit: () => undefined,
    } as unknown as StepContext;
    const status = { result: { statement: { outcome: "Success" } }, checkpoint } as RunStatus;
    return deliverFinalCheckpoint(context, [status], checkpointDestination(folder, id));
  };
  /** The sources of a machine whose provider has deleted the run. */
  const sourcesOf = (id: Hex) => ({ key, run, checkpoints: files.checkpoints(recordOf(id)) });
  const fetched = async (id: Hex): Promise<Files> => {
    const sink = memorySink();
    await fetchCheckpoint({ ...sourcesOf(id), sink } as never);
    return Object.fromEntries([...sink.files].map(([path, bytes]) => [path, Buffer.from(bytes).toString()]));
  };
  const textAt = (path: string): string => readFileSync(join(folder, path), "utf8");
  return { folder, deliver, sourcesOf, fetched, textAt };
}

describe("the final checkpoint in a result folder", () => {
  it("serves a resume and a fetch, with each worker's files, when the provider has deleted it", async () => {
    const { deliver, sourcesOf, fetched, textAt } = aFolder({ workers: 3 });
    const { checkpoint } = await deliver("0x1", { metrics: "1" }, { "model.pt": "a" }, { shard: "b" }, {});
    assert.deepEqual(
      checkpoint?.files.map(({ path }) => textAt(`checkpoint/${path}`)),
      ["a", "b"],
    );
    assert.deepEqual(await fetched("0x1"), { "model.pt": "a", "worker-1/shard": "b" });
    const saved = await findSavedWork(sourcesOf("0x1"));
    assert.deepEqual(
      saved?.checkpoints[0]?.map((tree) => tree?.index.files.map(({ path }) => path)),
      [["model.pt"], ["shard"], undefined],
    );
  });

  it("stores a file once that several workers have, but does not tie two saves together", async () => {
    const { folder, deliver, fetched } = aFolder({ workers: 2 });
    const weights = randomBytes(2 ** 20).toString("hex");
    await deliver("0x1", {}, { "best.pt": weights, "last.pt": weights }, { "last.pt": weights });
    const [best, last, other] = ["best.pt", "last.pt", "worker-1/last.pt"].map(
      (path) => statSync(join(folder, "checkpoint", path)).ino,
    );
    assert.deepEqual([last === other, last === best], [true, false]);
    assert.equal((await fetched("0x1"))["worker-1/last.pt"], weights);
  });

  it("is no save to resume from once the user has changed it, and a new download spares the edit", async () => {
    const { folder, deliver, sourcesOf, textAt } = aFolder();
    const saves = { "model.pt": "a", "optimizer.pt": "b" };
    await deliver("0x1", {}, saves);
    writeFileSync(join(folder, "checkpoint/model.pt"), "pruned");
    rmSync(join(folder, "checkpoint/optimizer.pt"));
    assert.equal(await findSavedWork(sourcesOf("0x1")), undefined);
    const { spared } = await deliver("0x1", {}, saves);
    assert.deepEqual(spared, ["earlier-1/checkpoint/model.pt"]);
    assert.deepEqual(
      ["earlier-1/checkpoint/model.pt", "checkpoint/model.pt", "checkpoint/optimizer.pt"].map(textAt),
      ["pruned", "a", "b"],
    );
  });

  it("moves aside whole, with the output, when a resumed run has the same folder", async () => {
    const { folder, deliver, fetched, textAt } = aFolder();
    await deliver("0x1", { model: "first" }, { config: "same", "model.pt": "first" });
    await deliver("0x2", { model: "second" }, { config: "same", "model.pt": "second" });
    assert.deepEqual(["earlier-1/output/model", "output/model"].map(textAt), ["first", "second"]);
    assert.deepEqual(globSync("earlier-*/checkpoint/*", { cwd: folder }).sort(), [
      "earlier-1/checkpoint/config",
      "earlier-1/checkpoint/model.pt",
    ]);
    assert.deepEqual(
      [(await fetched("0x1"))["model.pt"], (await fetched("0x2"))["model.pt"]],
      ["first", "second"],
    );
    assert.deepEqual(
      (await resultFiles(folder))
        .map(({ path }) => path.join("/"))
        .filter((path) => /checkpoint/.test(path))
        .sort(),
      ["checkpoint/config", "checkpoint/model.pt"],
    );
  });

  it("stays in place when the same result is fetched again", async () => {
    const { folder, deliver } = aFolder();
    for (const _ of [1, 2]) await deliver("0x1", { model: "1" }, { "model.pt": "1" });
    assert.equal(existsSync(join(folder, "earlier-1")), false);
  });

  it("is not the only copy if two workers' files have the same place in it", async () => {
    const { deliver } = aFolder({ workers: 2 });
    const { checkpoint, digests } = await deliver("0x1", {}, { "worker-1/state": "a" }, { state: "b" });
    assert.deepEqual([checkpoint?.skipped.length, digests], [1, undefined]);
  });
});
