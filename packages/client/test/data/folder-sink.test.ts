import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdir, readdir, readFile, readlink, rm, stat, symlink, utimes, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import { folderSink } from "@dekuper/client/node";
import { type Digest, MAX_PART_BYTES, type SourceFolder, type TaskSpec } from "@dekuper/protocol";
import { type Hex, stringToBytes } from "viem";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { download } from "../../src/data/download.ts";
import { bytesFile } from "../../src/data/sources.ts";
import { newSpendingKey, taskKeyOf } from "../../src/model/keys.ts";
import type { FolderSink } from "../../src/node/folder-sink.ts";
import { aBundle, type Written } from "../bundle-builder.ts";

const key = newSpendingKey();
const salt: Hex = `0x${"5a".repeat(32)}`;
const folder = scratchFolder();

const parts = new Map<Digest, Uint8Array>();
let asked = 0;

/** Brings what workers wrote into a sink, without a commit. */
async function bring(
  sink: FolderSink,
  workers: readonly Written[],
  of = salt,
  spec?: Pick<TaskSpec, "workers" | "output">,
): Promise<void> {
  const { digest } = await aBundle(taskKeyOf(key, of), workers, parts);
  asked = 0;
  const read = async (name: Digest) => {
    asked++;
    return parts.get(name) ?? new Uint8Array();
  };
  await download({ key, bundles: new Map([[0, { bundle: digest, read }]]), sink, spec });
}

async function show(target: string, workers: readonly Written[]): Promise<FolderSink> {
  const sink = await folderSink(target, { salt });
  await bring(sink, workers);
  await sink.commit();
  return sink;
}

const visible = async (target: string) =>
  (await readdir(target)).filter((name) => name !== ".dekuper").sort();

describe("a folder that takes results", () => {
  it("keeps the holes of a sparse file, and refuses more than the task allows", async () => {
    const target = join(folder, "sparse");
    const bytes = new Uint8Array(4 * MAX_PART_BYTES).fill(7, 0, 9);
    const written = [{ files: { files: [bytesFile("disk", bytes)] } }];
    await show(target, written);
    const { size, blocks } = await stat(join(target, "output", "disk"));
    equal(size, bytes.length);
    ok(blocks * 512 < 2 * MAX_PART_BYTES);
    const sink = await folderSink(join(folder, "small"), { salt });
    const spec = { workers: 1, output: { maxBytes: 2 * MAX_PART_BYTES } };
    const repeated = [{ files: { files: [bytesFile("a", bytes.fill(7))] } }]; // four times one part
    await rejects(bring(sink, repeated, salt, spec), { code: "RESULT_INVALID" });
  });

  it("stays its run's own if the first commit is cut off", async () => {
    const target = join(folder, "halfway");
    const written = [{ files: { first: "1", "in/second": "2" } }];
    const sink = await folderSink(target, { salt });
    await bring(sink, written);
    await mkdir(join(target, "output"));
    await writeFile(join(target, "output", "in"), "ends the commit halfway");
    await rejects(sink.commit(), /is in the way/);
    await rm(join(target, "output", "in"));
    await rejects(folderSink(target, { salt: `0x${"77".repeat(32)}` }), /exists already/);
    deepEqual((await show(target, written)).spared, []);
    deepEqual(await visible(join(target, "output")), ["first", "in"]);
  });

  it("keeps what a lost provider wrote, but not what its replacement deletes", async () => {
    const target = join(folder, "replaced");
    await (await show(target, [{ files: { old: "1" } }])).preserve?.();
    await show(target, [{ files: { draft: "2" } }]);
    await show(target, [{ files: { new: "3" } }]);
    deepEqual(await visible(join(target, "output")), ["new", "old"]);
  });

  it("holds files with their modes and dates, links, empty folders, and the logs of all workers", async () => {
    const target = join(folder, "whole");
    const file = { ...bytesFile("bin/run", stringToBytes("#!")), mode: 0o755, mtime: 1_000_000 };
    const files: SourceFolder = {
      files: [file],
      links: [{ path: "latest", target: "bin/run" }],
      folders: [
        { path: "none", mode: 0o750 },
        { path: "bin", mode: 0o700 },
      ],
    };
    await show(target, [
      { files, log: "one" },
      { files: { a: "1" }, log: "two" },
    ]);
    deepEqual(await visible(target), ["log", "logs", "output"]);
    deepEqual(await visible(join(target, "output")), ["bin", "latest", "none", "worker-1"]);
    const modeOf = async (path: string) => (await stat(join(target, "output", path))).mode & 0o777;
    deepEqual([await modeOf("bin"), await modeOf("none"), await modeOf("bin/run")], [0o700, 0o750, 0o755]);
    equal((await stat(join(target, "output/bin/run"))).mtimeMs, 1_000_000);
    equal(await readlink(join(target, "output", "latest")), "bin/run");
    equal(await readFile(join(target, "logs", "worker-1.log"), "utf8"), "two");
  });

  it("writes only changed files, and removes only files of the run", async () => {
    const target = join(folder, "step");
    await show(target, [{ files: { "a/x": "1", b: "2".repeat(2 ** 20) } }]);
    await writeFile(join(target, "output", "mine"), "mine");
    await show(target, [{ files: { b: "2".repeat(2 ** 20), c: "3" } }]);
    equal(asked, 4); // bundle, root, index and the part of c
    deepEqual(await visible(join(target, "output")), ["b", "c", "mine"]);
  });

  it("moves aside what the user has edited or added, before it replaces or removes that path", async () => {
    const target = join(folder, "edited");
    const at = (path: string): string => join(target, "output", path);
    const files = { same: "1", changed: "2", removed: "3", touched: "4", linked: "5" };
    await show(target, [{ files }]);
    for (const name of ["same", "changed", "removed", "added"]) await writeFile(at(name), `my ${name}`);
    await utimes(at("touched"), 5, 5);
    await rm(at("linked"));
    await symlink("same", at("linked"));
    const { removed: _, ...next } = { ...files, changed: "new", added: "6" };
    const { spared } = await show(target, [{ files: next }]);
    const names = ["added", "changed", "linked", "removed", "same"];
    deepEqual(
      spared.toSorted(),
      names.map((name) => `earlier-1/output/${name}`),
    );
    equal(await readlink(join(target, "earlier-1/output/linked")), "same");
    for (const name of names.filter((one) => one !== "linked"))
      equal(await readFile(join(target, "earlier-1/output", name), "utf8"), `my ${name}`);
    for (const [name, content] of Object.entries(next)) equal(await readFile(at(name), "utf8"), content);
    deepEqual((await show(target, [{ files: next }])).spared, []);
  });

  it("shows only complete states, and continues an interrupted download", async () => {
    const target = join(folder, "cut");
    const files = { a: "1".repeat(2 ** 20) };
    await bring(await folderSink(target), [{ files }]);
    deepEqual(await visible(target), []);
    const again = await folderSink(target);
    await bring(again, [{ files }]);
    equal(asked, 3);
    await again.commit();
    deepEqual(await visible(join(target, "output")), ["a"]);
    const other = await folderSink(join(folder, "thrown"));
    await bring(other, [{ files }]);
    await other.abort();
    await rejects(stat(other.folder), { code: "ENOENT" });
  });

  it("refuses a folder that holds something else, unless it may replace it", async () => {
    const target = join(folder, "taken");
    await mkdir(target);
    await writeFile(join(target, "thesis"), "");
    await rejects(folderSink(target), { code: "PATH_INVALID" });
    await folderSink(target, { replace: true });
    await show(target, [{ files: { a: "1" } }]);
    const another: Hex = `0x${"5b".repeat(32)}`;
    await rejects(folderSink(target, { salt: another }), { code: "PATH_INVALID" });
    await rejects(bring(await folderSink(target), [{ log: "" }], another), { code: "PATH_INVALID" });
  });

  it("never writes through a link", async () => {
    const target = join(folder, "link");
    const outside = join(folder, "outside");
    await mkdir(outside);
    await show(target, [{ files: { a: "1" } }]);
    await symlink(outside, join(target, "output", "dir"));
    await rejects(show(target, [{ files: { "dir/x": "1" } }]), {
      code: "PATH_INVALID",
      message: /in the way/,
    });
    deepEqual(await readdir(outside), []);
  });
});

describe("the total limit of a result folder", () => {
  const spec = { workers: 1, output: { maxBytes: 100_000 } };
  const overLimit = { code: "DISK_FULL", message: /would grow beyond 781.* KiB/ };
  const aModel = (name = "model"): Written[] => [
    { files: { files: [bytesFile(name, randomBytes(100_000))] } },
  ];

  /** Opens a folder without the GiB for logs, which leaves room for seven models and their metadata. */
  async function openSmall(name: string): Promise<FolderSink> {
    const sink = await folderSink(join(folder, name), { salt });
    const limit = sink.limit.bind(sink);
    sink.limit = (maxBytes, missingBytes) => limit(maxBytes - 2 ** 30, missingBytes);
    return sink;
  }

  it("never stops snapshots that replace each other", async () => {
    const sink = await openSmall("replacing");
    for (let step = 0; step < 20; step++) {
      await bring(sink, aModel(`step-${step}`), salt, spec);
      await sink.commit();
    }
    deepEqual(await visible(join(sink.folder, "output")), ["step-19"]);
  });

  it("stops restarts from adding up, across processes, until the user makes room", async () => {
    const restart = async (id: number): Promise<void> => {
      const sink = await openSmall("restarting");
      await sink.preserve({ id: `${id}`, isRestored: false });
      await bring(sink, aModel(), salt, spec);
      await sink.commit();
    };
    for (let id = 0; id < 7; id++) await restart(id);
    await rejects(restart(7), overLimit);
    await rm(join(folder, "restarting", "earlier-1"), { recursive: true });
    await restart(7);
  });

  it("counts downloads that were never committed", async () => {
    const sink = await openSmall("staging");
    for (let count = 0; count < 7; count++) await bring(sink, aModel(), salt, spec);
    await rejects(bring(sink, aModel(), salt, spec), overLimit);
  });

  it("counts logs and empty folders", async () => {
    const sink = await openSmall("sizeless");
    await rejects(bring(sink, [{ log: "x".repeat(900_000) }], salt, spec), overLimit);
    const folders = Array.from({ length: 4_000 }, (_, at) => ({ path: `${at}`, mode: 0o755 }));
    await bring(sink, [{ files: { files: [], folders } }], salt, spec);
    await rejects(sink.commit(), overLimit);
  });
});
