import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { existsSync } from "node:fs";
import { mkdtemp, readdir, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { type Digest, MAX_PART_BYTES, type SourceFolder } from "@dekuper/protocol";
import { patterned } from "../../../protocol/test/builders.ts";
import { downloadAndCommit } from "../../src/data/download.ts";
import { memorySink, type ResultSink } from "../../src/data/sink.ts";
import { bytesFile } from "../../src/data/sources.ts";
import { newSpendingKey, taskKeyOf } from "../../src/model/keys.ts";
import { plainFolderSink } from "../../src/node/plain-folder-sink.ts";
import { aBundle, folderOf } from "../bundle-builder.ts";

const key = newSpendingKey();
const parts = new Map<Digest, Uint8Array>();
const small = folderOf({
  "out/scores.json": "0.9",
  "out/plots/a.png": "a",
  "ckpt-2/model": "two",
  "a*b": "star",
});
const first: SourceFolder = {
  files: [...small.files, bytesFile("out/weights.bin", patterned(2 * MAX_PART_BYTES))],
  links: [
    { path: "best", target: "ckpt-2" },
    { path: "out/latest.json", target: "scores.json" },
  ],
};
const workers = [{ files: first, log: "done" }, { files: { "out/scores.json": "0.8" } }];
const { digest: bundle } = await aBundle(taskKeyOf(key, `0x${"5a".repeat(32)}`), workers, parts);

/** Returns the bytes that were transferred. */
async function downloadInto(sink: ResultSink, damage = (bytes: Uint8Array) => bytes): Promise<number> {
  let sent = 0;
  const read = async (name: Digest) => {
    sent += parts.get(name)?.length ?? 0;
    return damage(parts.get(name) ?? new Uint8Array());
  };
  await downloadAndCommit({ key, sink, bundles: new Map([[0, { bundle, read }]]) });
  return sent;
}

async function selected(paths: string[], worker?: number): Promise<Record<string, string>> {
  const sink = { ...memorySink(), selection: { paths, worker } };
  await downloadInto(sink);
  return Object.fromEntries([...sink.files].map(([path, bytes]) => [path, Buffer.from(bytes).toString()]));
}

async function scratch(t: TestContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), "selected-"));
  t.after(() => rm(folder, { recursive: true }));
  return folder;
}

describe("a download of some files", () => {
  it("takes a path as the output, the result folder or the pod names it", async () => {
    for (const path of [
      "out/scores.json",
      "./out//scores.json",
      "output/out/scores.json",
      "/output/out/scores.json",
    ])
      deepEqual(await selected([path]), { "out/scores.json": "0.9" }, path);
    deepEqual(await selected(["log", "a*b"]), { log: "done", "a*b": "star" });
  });

  it("takes folders, patterns and symlinks, of any worker or of one", async () => {
    deepEqual(await selected(["out/plots/", "best"]), { "out/plots/a.png": "a", "best/model": "two" });
    deepEqual(await selected(["*.json"]), {
      "out/scores.json": "0.9",
      "out/latest.json": "0.9",
      "worker-1/out/scores.json": "0.8",
    });
    deepEqual(await selected(["out/*.json"], 1), { "worker-1/out/scores.json": "0.8" });
    await rejects(selected(["*.json"], 0), { code: "NOT_FOUND" });
  });

  it("does not transfer the chunks of other files", async () => {
    const sent = await downloadInto({ ...memorySink(), selection: { paths: ["out/scores.json"] } });
    ok(sent < 1.1 * MAX_PART_BYTES, `${sent}`);
  });

  it("shows what there is if a path matches nothing", async () => {
    await rejects(
      selected(["best", "scores.json"]),
      /no scores.json. It has out\/scores.json, worker-1\/out\/scores.json\./,
    );
    await rejects(selected(["out/score.json"]), /It has (?=.*out\/plots\/,)(?=.*out\/weights.bin)/);
    for (const path of ["", "..", "/etc/passwd", "../../x"])
      await rejects(selected([path]), { code: "NOT_FOUND" }, path);
  });
});

describe("a plain folder", () => {
  const paths = ["out/scores.json", "best"];

  it("gets the files and nothing else, also a second time", async (t) => {
    const folder = await scratch(t);
    await writeFile(join(folder, "mine"), "");
    for (const _ of [1, 2]) await downloadInto(plainFolderSink(folder, { paths }));
    deepEqual((await readdir(folder, { recursive: true })).sort(), [
      "best",
      "best/model",
      "mine",
      "out",
      "out/scores.json",
    ]);
  });

  it("keeps an edited file, and then gets none", async (t) => {
    const folder = await scratch(t);
    await downloadInto(plainFolderSink(folder, { paths: ["out/scores.json"] }));
    await writeFile(join(folder, "out/scores.json"), "1.0");
    await rejects(downloadInto(plainFolderSink(folder, { paths })), { code: "PATH_INVALID" });
    deepEqual(
      [await readFile(join(folder, "out/scores.json"), "utf8"), existsSync(join(folder, "best"))],
      ["1.0", false],
    );
    await downloadInto(plainFolderSink(folder, { paths }, true));
    equal(await readFile(join(folder, "out/scores.json"), "utf8"), "0.9");
  });

  it("gets nothing through a symlink, or from a damaged chunk", async (t) => {
    const [folder, elsewhere] = [await scratch(t), await scratch(t)];
    await symlink(elsewhere, join(folder, "out"));
    await rejects(downloadInto(plainFolderSink(folder, { paths })), { code: "PATH_INVALID" });
    const sink = plainFolderSink(join(elsewhere, "new"), { paths: ["out"] });
    const damage = (bytes: Uint8Array) =>
      bytes.length > 99_999 ? bytes.with(999, ~(bytes[999] ?? 0)) : bytes;
    await rejects(downloadInto(sink, damage), { code: "BLOB_CORRUPT" });
    await sink.abort();
    deepEqual(await readdir(elsewhere), []);
  });
});
