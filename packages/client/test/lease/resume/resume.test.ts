import { deepEqual, equal, match, ok, rejects } from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import { findSavedWork, resumeTask } from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import {
  DekuperError,
  type Digest,
  openBundle,
  openIndex,
  openRoot,
  parseTaskFile,
  type SourceFile,
  sealBundle,
  sealIndex,
  sealTree,
  type TreeFile,
  type TreePart,
} from "@dekuper/protocol";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import type { ResumableTask } from "../../../src/data/restore.ts";
import { restoreDataForLease } from "../../../src/data/restore.ts";
import { bytesFile } from "../../../src/data/sources.ts";
import { withSuccessor } from "../../../src/lease/order/successor.ts";
import { fetchLastOutput } from "../../../src/lease/resume/fetch-last-output.ts";
import { inputDigestsOf } from "../../../src/lease/upload/changed-inputs.ts";
import { uploadChunks } from "../../../src/lease/upload/chunks.ts";
import { openFindings } from "../../../src/model/findings.ts";
import { newSpendingKey, taskKeyOf } from "../../../src/model/keys.ts";
import type { OrderedLease, Run } from "../../../src/model/run.ts";
import { type PreparedTask, prepareTask } from "../../../src/task/task.ts";
import type { PeerConnections } from "../../../src/transport/connections.ts";
import { address, aNetwork, aRun, aSpec } from "../../builders.ts";

type Texts = Readonly<Record<string, string>>;

const key = newSpendingKey();
const { salt } = aSpec();
const taskKey = taskKeyOf(key, salt);
const folder = scratchFolder();
const ORDERED_AT = 1_000;
const market = {
  task: async () => ({ startedAt: ORDERED_AT }),
  head: async () => ({ timestamp: 2_000n }),
} as never;

const filesOf = (texts: Texts, more: Partial<SourceFile> = {}) =>
  Object.entries(texts).map(([path, text]) => ({ ...bytesFile(path, Buffer.from(text)), ...more }));

function prepare(inputs: readonly SourceFile[], more: object = {}): Promise<PreparedTask> {
  const task = {
    name: "x",
    template: "batch",
    command: "sh train.sh",
    resources: { duration: "1h" },
    ...more,
  };
  const token = { symbol: "dUSD", decimals: 6 };
  const file = parseTaskFile(JSON.stringify(task));
  return prepareTask({ file, network: aNetwork(), token, key, salt, inputs: { files: inputs } });
}

/** The record of a run of a task. Release 0.1.0 records no digests of files. */
async function runOf({ spec, inputs }: PreparedTask, isReleased = false): Promise<Run> {
  const { root, content } = (await inputs?.sealed()) ?? {};
  const files = inputs && !isReleased && { files: await inputDigestsOf(inputs) };
  const run = { ...aRun({ hasFirstFormatSaves: isReleased }), spec };
  return root && content ? { ...run, inputs: { root, content, ...files } } : run;
}

/** A node whose workers wrote these files: `work/a` as `a` into the working folder, and `a` into /output. Names with `open` are unfinished. */
async function nodeWith(...workers: readonly Texts[]) {
  const parts = new Map<Digest, Uint8Array>();
  const read = async (name: Digest) => parts.get(name) ?? new Uint8Array();
  const trees = [];
  for (const texts of workers) {
    const tree = await sealTree(taskKey, { files: filesOf(texts) });
    for (const part of tree.parts) parts.set(part.name, await part.seal());
    const index = await openIndex(taskKey, await openRoot(taskKey, tree.root, read), read);
    const work = (file: TreeFile) => file.path.startsWith("work/");
    const all = index.files.map((file) =>
      work(file) ? { ...file, path: file.path.slice(5), work: true as const } : file,
    );
    const hidden = all.filter((file) => file.work && file.path in texts);
    const files = all
      .filter((file) => !hidden.includes(file))
      .map((file) => (file.path.startsWith("open") ? { ...file, unfinished: true as const } : file));
    const sealed = await sealIndex(taskKey, { ...index, files, shadowed: { files: hidden } });
    for (const { name, bytes } of sealed.parts) parts.set(name, bytes);
    trees.push({ tree: sealed.root });
  }
  const bundle = await sealBundle(taskKey, trees);
  parts.set(bundle.name, bundle.bytes);
  const status = { phase: "over", output: { digest: bundle.name } };
  return { ask: async () => status, get: (_: unknown, name: Digest) => read(name) } as never;
}

const gone = { ask: () => Promise.reject(new DekuperError("PEER_UNREACHABLE", "away")) } as never;

/** What the workers of a task's first lease find, in the notation of `nodeWith`. Checks the size of every part. */
async function found(task: PreparedTask & ResumableTask): Promise<Texts[]> {
  const { output, parts } = await restoreDataForLease(task, 0);
  const sealed = new Map<Digest, Uint8Array>();
  const put = async (_node: unknown, _lease: unknown, { name, size, seal }: TreePart) =>
    equal(sealed.set(name, await seal()).get(name)?.length, size);
  await uploadChunks({ put }, address(1), { taskId: salt, index: 0 }, parts);
  const read = async (name: Digest | undefined) => sealed.get(name ?? "0x") ?? new Uint8Array();
  const workers: Texts[] = [];
  for (const { tree } of output ? (await openBundle(taskKey, await read(output))).workers : []) {
    const index = tree && (await openIndex(taskKey, await openRoot(taskKey, tree, read), read));
    const texts: Record<string, string> = {};
    for (const { path, work, parts: pieces } of [
      ...(index?.files ?? []),
      ...(index?.shadowed?.files ?? []),
    ]) {
      let text = "";
      for (const [part, at, length] of pieces)
        text += Buffer.from((await taskKey.open(await read(index?.parts[part]))).subarray(at, at + length));
      texts[work ? `work/${path}` : path] = text;
    }
    workers.push(texts);
  }
  return workers;
}

async function resume(task: PreparedTask, from: Omit<Parameters<typeof findSavedWork>[0], "key">) {
  const saved = await findSavedWork({ ...from, key });
  ok(saved !== undefined);
  const resumed = await resumeTask({ market, key, task, saved });
  return { ...resumed, workers: await found(resumed.task) };
}

describe("resumeTask", () => {
  const script = filesOf({ "train.sh": "echo" });

  it("gives each worker its files at their places", async () => {
    const workers = [{ "work/out/step": "5", log: "a" }, { "work/out/step": "6" }];
    const task = await prepare(script, { workers: 2 });
    const run = await runOf(task);
    const resumed = await resume(task, { run, links: await nodeWith(...workers) });
    deepEqual(resumed.workers, workers);
    equal(resumed.task.spec.after, run.taskId);
    deepEqual([resumed.facts.from, resumed.facts.files, resumed.facts.changedInputs], [run.taskId, 3, []]);
  });

  it("lets changed and new inputs win over saved files, and lists both", async () => {
    const large = "x".repeat(2 ** 20);
    const before = { "train.sh": "echo", state: "0", "z.json": "old", big: large, same: large };
    const now = { ...before, "train.sh": "echo 2", "z.json": "new", big: `y${large.slice(1)}`, "data/a": "" };
    const saved = { "work/state": "7", "work/z.json": "run's", "work/data": "a file", "train.sh": "a copy" };
    const run = await runOf(await prepare(filesOf(before)));
    const task = await prepare(filesOf(now, { mtime: Date.now() }));
    const { workers, facts } = await resume(task, { run, links: await nodeWith(saved) });
    deepEqual(workers, [{ "work/state": "7", "train.sh": "a copy" }]);
    deepEqual(facts.changedInputs, ["big", "data/a", "train.sh", "z.json"]);
    deepEqual(facts.replacedFiles, ["data", "z.json"]);
  });

  it("never lets an input that is older than the run replace what the run has saved", async () => {
    const saved = { "work/last.ckpt": "20", "work/best": "20", "work/logs/0": "20" };
    const trial = { "last.ckpt": "1", "best/model": "1", logs: "1", unrelated: "1" };
    const [run, links] = [await runOf(await prepare(script)), await nodeWith(saved)];
    const dated = (seconds: number) => prepare([...script, ...filesOf(trial, { mtime: 1_000 * seconds })]);
    const { workers, facts, task } = await resume(await dated(ORDERED_AT - 1), { run, links });
    deepEqual([workers, facts.changedInputs, facts.replacedFiles], [[saved], ["unrelated"], []]);
    match(
      openFindings(task.warnings ?? [])[0]?.message ?? "",
      /replace your changed best\/model, last\.ckpt, logs,/,
    );

    const rerun = { taskId: run.taskId, at: ORDERED_AT + 10, extendedSeconds: 0 };
    const onKeptMachine = await resume(await dated(ORDERED_AT + 5), { run: { ...run, rerun }, links });
    deepEqual(onKeptMachine.workers, [saved]);

    const undated = await resume(await dated(0), { run, links });
    deepEqual(undated.facts.replacedFiles, ["best", "last.ckpt", "logs/0"]);
  });

  it("goes by dates for a run of release 0.1.0, and finds its working folder if the task never names /output", async () => {
    const run = await runOf(await prepare(filesOf({ a: "0", b: "0" })), true);
    const inputs = [...filesOf({ a: "0" }), ...filesOf({ b: "1" }, { mtime: 1_000 * ORDERED_AT + 1 })];
    const links = await nodeWith({ a: "5", b: "5" });
    deepEqual((await resume(await prepare(inputs), { run, links })).workers, [{ "work/a": "5" }]);
    const naming = await prepare([...inputs, ...filesOf({ "train.sh": "cp a /output/" })]);
    const { workers, facts } = await resume(naming, { run, links });
    deepEqual(workers, [{ a: "5", b: "5" }]);
    match(facts.notes.join(), /All come back in \/output/);
  });

  it("leaves the files of another machine's run in /output, although the task never names it", async () => {
    const { taskId, leases } = aRun();
    const run = { taskId, leases: leases.map(({ taskId, index, node }) => ({ taskId, index, node })) };
    const { workers, facts } = await resume(await prepare(script), {
      run,
      links: await nodeWith({ a: "5" }),
    });
    deepEqual([workers, facts.notes], [[{ a: "5" }], []]);
  });

  it("takes the copy at home if the node is gone, without files that a person changed or added", async () => {
    const model = randomBytes(2 ** 19).toString("hex");
    const first = { "work/step": "5", "work/both": "newer", both: "older", "work/model": model, model };
    const task = await prepare(script, { workers: 2 });
    const run = await runOf(task);
    const sink = await folderSink(join(folder, "home"));
    const links = await nodeWith({ ...first, notes: "run's" }, { "work/step": "6" });
    await fetchLastOutput({ links, key, run, sink });
    await rejects(readFile(join(sink.folder, ".dekuper/working/model")), "a model is not kept twice");
    await writeFile(join(sink.folder, "output/notes"), "my own");
    await writeFile(join(sink.folder, "output/added"), "my own");
    const { workers, facts } = await resume(task, { run, links: gone, output: sink });
    deepEqual(workers, [first, { "work/step": "6" }]);
    deepEqual(facts.notes, [
      "No answer from gpu.farm, which may have newer work than this copy.",
      "Left out, because they were changed on this machine: notes.",
    ]);
  });

  it("says so if workers are fewer now, and refuses storage that the files do not fit into", async () => {
    const run = await runOf(await prepare(script, { workers: 2 }));
    const links = await nodeWith({ a: randomBytes(2 ** 20).toString("hex") }, { b: "1" });
    match((await resume(await prepare(script), { run, links })).facts.notes.join(), /worker-1 and later/);
    const task = await prepare(script);
    const small = { ...task, spec: { ...task.spec, resources: { ...task.spec.resources, storageMiB: 1 } } };
    await rejects(resume(small, { run, links }), {
      code: "TASK_FILE_INVALID",
      message: /resources\.storage/,
    });
  });

  it("names files that were still being written when they were copied", async () => {
    const sink = await folderSink(join(folder, "open"));
    const links = await nodeWith({ "open.pt": "half", "last.pt": "whole" });
    deepEqual((await fetchLastOutput({ links, key, run: aRun(), sink }))?.unfinished, ["open.pt"]);
    const saved = await findSavedWork({ key, run: aRun(), output: sink });
    deepEqual(
      saved?.outputs[0]?.index.files.map(({ unfinished }) => unfinished),
      [undefined, true],
    );
  });

  it("takes the work of a lost provider that is back, if its successor has saved nothing", async () => {
    const back: Pick<PeerConnections, "ask" | "get"> = await nodeWith({ step: "5" });
    const run = withSuccessor(aRun(), 0, aRun({ node: address(3) }).leases[0] as OrderedLease);
    const ask = (node: string) => (node === address(1) ? back.ask : async () => ({ phase: "over" }));
    const from = (isSilent: boolean) => {
      const links = {
        ...back,
        ask: (node: never) => ask(node)(node, "status", {} as never),
        isSilent: () => isSilent,
      };
      return findSavedWork({ key, run, links: links as never });
    };
    equal((await from(false))?.outputs[0]?.index.files[0]?.path, "step");
    equal(await from(true), undefined);
  });

  it("finds nothing if the node is gone and this machine has no copy", async () => {
    equal(await findSavedWork({ key, run: aRun(), links: gone }), undefined);
  });
});
