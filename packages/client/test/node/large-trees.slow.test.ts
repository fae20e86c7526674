/** The largest trees, with made-up files and chunk names. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { describe, it } from "node:test";
import {
  type Digest,
  FolderTree,
  MAX_PART_BYTES,
  MAX_TREE_ENTRIES,
  parseTaskFile,
  type SealedTree,
  type SealPieces,
  type SourceFile,
  sealTree,
  TaskKey,
} from "@dekuper/protocol";
import { toHex, zeroHash } from "viem";
import { sized } from "../../../../test/kit/sizes.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { restoreDataForLease } from "../../src/data/restore.ts";
import { openTree } from "../../src/data/saved-tree.ts";
import { newSpendingKey, taskKeyOf } from "../../src/model/keys.ts";
import { chunkCache } from "../../src/node/chunk-cache.ts";
import { copyInputs, readInputsCopy } from "../../src/node/inputs-copy.ts";
import { prepareTask } from "../../src/task/task.ts";
import { aNetwork } from "../builders.ts";

const settings = { network: aNetwork(), token: { symbol: "USDC", decimals: 6 }, key: newSpendingKey() };
const read = () => new Uint8Array();
const filesOf = (count: number, size: number, pathOf: (at: number) => string): SourceFile[] =>
  Array.from({ length: count }, (_, at) => ({
    path: pathOf(at),
    size,
    mode: 0o644,
    mtime: 1_766_000_000_000,
    read,
  }));

let names = 0;
const madeUp: SealPieces = async () => {
  const name = toHex(++names, { size: 32 });
  return { name, plain: name, bytes: read() };
};
const prepare = (files: SourceFile[], fields = "") =>
  prepareTask({
    ...settings,
    file: parseTaskFile(`template: batch\ncommand: ls\nduration: 1m\n${fields}`),
    inputs: { files },
    sealer: () => madeUp,
  });
const reopen = (key: TaskKey, { root, ends }: SealedTree) =>
  openTree(
    key,
    root,
    async (name: Digest) => ends.find((part) => part.name === name)?.seal() ?? assert.fail(name),
  );

describe("inputs", { timeout: 900_000 }, () => {
  it("have an index that is longer than the longest string", async () => {
    const [count, folder] = sized<[number, string]>(
      [510_000, `${"x".repeat(249)}/`.repeat(4)],
      [2e6, "long/".repeat(36)],
    );
    const task = await prepare(
      filesOf(count, 110_000, (at) => `${folder}${at >> 10}/${at}.JPEG`),
      "memory: 4Gi",
    );
    assert.equal(task.spec.inputFiles, count);
    const tree = (await task.inputs?.sealed()) ?? assert.fail();
    assert.ok(tree.ends.length * MAX_PART_BYTES > 2 ** 29);
    const { index } = await reopen(taskKeyOf(settings.key, task.spec.salt), tree);
    assert.equal(index.files.length, count);
    assert.ok(index.files.every(({ path }, at) => path === task.inputs?.files[at]?.path));
  });

  it("are refused before the hire beyond a limit, which the error names", async () => {
    await assert.rejects(
      prepare(filesOf(2e6, 1, String)),
      /resources.memory: got 1Gi, expected at least 2Gi for the list of 2,000,000/,
    );
    await assert.rejects(
      prepare(filesOf(MAX_TREE_ENTRIES + 1, 1, String)),
      /4,194,305 files, expected at most 4,194,304/,
    );
    const long = "x".repeat(1_000);
    await assert.rejects(
      prepare(filesOf(540_000, 1, (at) => long + at)),
      /paths of 518.0 MiB in all, expected at most 512.0 MiB/,
    );
  });

  it("are listed in several pages for a move", async () => {
    const [folder, onDisk] = [scratchFolder(), import.meta.filename];
    await copyInputs(
      { files: filesOf(260_000, 2 ** 30, String).map((file) => ({ ...file, onDisk })) },
      folder,
    );
    assert.equal(new Set((await readInputsCopy(folder))?.files.map(({ path }) => path)).size, 260_000);
  });

  it("of 2 TB are not read again for the next run, nor for the one after", async () => {
    const [folder, key] = [scratchFolder(), new TaskKey(new Uint8Array(32), zeroHash)];
    const [data, code] = filesOf(2, 2e12, String) as [SourceFile, SourceFile];
    const reads: number[] = [];
    for (const version of ["1", "2", "3"]) {
      const before = names;
      const files = [
        { ...data, version: "data" },
        { ...code, size: 9, version },
      ];
      await new FolderTree(key, { files }, madeUp, { memo: chunkCache(folder, key) }).sealed();
      reads.push(names - before);
    }
    assert.deepEqual(reads, [238_420, 1, 1]);
  });
});

for (const workers of [1, 64])
  it(`a checkpoint of 2 TiB in ${workers} workers is read, and sent to its workers at the next provider`, async () => {
    const { spec } = await prepare([], `workers: ${workers}\nstorage: 3Ti`);
    const key = taskKeyOf(settings.key, spec.salt);
    const trees = [];
    for (let rank = 0; rank < workers; rank++)
      trees.push(
        await reopen(
          key,
          await sealTree(key, { files: filesOf(1, 2 ** 41 / workers, () => `${rank}.distcp`) }, madeUp),
        ),
      );
    const restore = { key, checkpoints: [trees], outputs: [] };
    const { parts } = await restoreDataForLease({ spec, restore }, 0);
    const full = parts.filter(({ size }) => size === MAX_PART_BYTES + 81);
    assert.ok(full.length >= 2 ** 18);
    assert.equal(new Set(full.map(({ rank }) => rank)).size, workers);
  });

it("the agent opens a tree of two million files", () => {
  const words = ["test", "-count=1", "-v", "-run", "TwoMillion", "./internal/sealed"];
  const [cwd, env] = [
    join(import.meta.dirname, "../../../../agent"),
    { ...process.env, DEKUPER_SLOW_TESTS: "1" },
  ];
  assert.match(execFileSync("go", words, { cwd, env, encoding: "utf8" }), /--- PASS: TestATreeOfTwoMillion/);
});
