import { deepEqual, equal, ok } from "node:assert/strict";
import { mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it, type TestContext } from "node:test";
import { memorySink } from "@dekuper/client";
import { type Digest, sealBundle, sealIndex, type TreeFile, type TreeIndex } from "@dekuper/protocol";
import { downloadAndCommit } from "../../src/data/download.ts";
import { encryptOutputCopy } from "../../src/data/output-copy.ts";
import type { ResultSink } from "../../src/data/sink.ts";
import { resolveConflicts } from "../../src/lease/resume/input-conflicts.ts";
import { newSpendingKey, taskKeyOf } from "../../src/model/keys.ts";
import { folderSink } from "../../src/node/folder-sink.ts";

const key = newSpendingKey();
const taskKey = taskKeyOf(key, `0x${"5a".repeat(32)}`);
const content = await taskKey.seal(Buffer.from("weights"));
const times = { mtime: 1_766_000_000_123, nanos: 456_789, ctime: 1_766_000_001_000_000 };
const fileAt = (path: string): TreeFile => ({ path, mode: 0o644, size: 7, parts: [[0, 0, 7]], ...times });
const index: TreeIndex = {
  version: 1,
  parts: [content.name],
  files: [{ ...fileAt("runs/model"), hardLink: 7, statMode: 0o104644 }],
  links: [],
  folders: [{ path: "empty", mode: 0o755, ...times }],
  shadowed: {
    files: [
      { ...fileAt(".dekuper-names/1"), hardLink: 7 },
      { ...fileAt("runs/model"), work: true, nanos: 1 },
      { ...fileAt(".cache/.dekuper/tmp/lock"), work: true, size: 0, parts: [] },
    ],
  },
  podOnly: {
    links: [{ path: "latest", target: "/checkpoint/step_5", work: true, ...times }],
    folders: [{ path: "runs", mode: 0o755, implied: true, ...times }],
    deleted: [
      { path: "queue", work: true },
      { path: "todo", work: true },
    ],
    aliases: [{ alias: ".dekuper-names/1", path: "odd\ufffdff" }],
  },
  skipped: [],
  unnamed: 0,
};

/** Downloads the index as the output of worker 1. */
async function filled<Sink extends ResultSink>(sink: Sink): Promise<Sink> {
  const { root, parts } = await sealIndex(taskKey, index);
  const bundle = await sealBundle(taskKey, [{}, { tree: root }]);
  const read = async (wanted: Digest) =>
    [content, bundle, ...parts].find(({ name }) => name === wanted)?.bytes.slice() ?? new Uint8Array();
  await downloadAndCommit({ key, sink, bundles: new Map([[0, { bundle: bundle.name, read }]]) });
  return sink;
}

async function filledFolder(t: TestContext) {
  const folder = await mkdtemp(join(tmpdir(), "index-copy-"));
  t.after(() => rm(folder, { recursive: true }));
  return filled(await folderSink(folder));
}

async function rebuiltFrom(sink: ResultSink) {
  const copy = await sink.copy?.();
  ok(copy);
  return (await encryptOutputCopy(taskKey, copy, { workers: 2, isWanted: () => true }))[1];
}

const withoutChunks = (value: unknown): unknown =>
  JSON.parse(JSON.stringify(value), (name, field) => (name === "parts" ? undefined : field));

it("a restart from the user's copy gets what only a pod can have, and the user's folder does not", async (t) => {
  const onDisk = await filledFolder(t);
  for (const sink of [onDisk, await filled(memorySink())])
    deepEqual(withoutChunks((await rebuiltFrom(sink))?.index), withoutChunks(index));
  deepEqual(await readdir(join(onDisk.folder, "output/worker-1")), ["empty", "runs"]);
  ok(!(await readdir(onDisk.folder)).includes("private"));
});

it("deleted inputs come back if the user's copy lacks a file", async (t) => {
  const sink = await filledFolder(t);
  await rm(join(sink.folder, "output/worker-1/runs/model"));
  const tree = await rebuiltFrom(sink);
  equal(tree?.index.files.length, 0);
  deepEqual(tree.index.podOnly, { ...index.podOnly, deleted: [] });
});

it("a changed input wins over a symlink that leads outside, and over the deletion of its folder", async () => {
  const changes = { paths: ["latest", "queue/new"], files: [], launchedAt: 0 };
  const saved = await rebuiltFrom(await filled(memorySink()));
  const { outputs, replacedFiles } = await resolveConflicts(taskKey, [saved], changes);
  deepEqual(replacedFiles, ["latest"]);
  deepEqual(outputs[0]?.index.podOnly, {
    ...index.podOnly,
    links: [],
    deleted: [{ path: "todo", work: true }],
  });
  deepEqual(withoutChunks(outputs[0]?.index.files), withoutChunks(index.files));
});
