import assert from "node:assert/strict";
import { readFileSync, rmSync, statSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import type { RepeatableRun } from "../../../src/model/provenance.ts";
import { keepArchive } from "../../../src/node/provenance/archive.ts";
import { archivePathIn, writeRecordFiles } from "../../../src/node/provenance/record-files.ts";
import { aSpec } from "../../builders.ts";

it("trials that end at once share one copy of their archive, unless another run has replaced it", async () => {
  const state = scratchFolder();
  const archive = await keepArchive(state, { spec: aSpec(), inputs: { folder: {}, files: [] } } as never);
  const write = async (name: string): Promise<string> => {
    await writeRecordFiles(state, join(state, name), { task: { archive } } as RepeatableRun);
    return archivePathIn(join(state, name));
  };
  const copies = await Promise.all(["a", "b", "c"].map(write));
  assert.equal(new Set(copies.map((path) => statSync(path).ino)).size, 1);
  const shared = readFileSync(copies[0] ?? "").length;

  for (const path of copies) {
    rmSync(path);
    writeFileSync(path, "a resumed run's code");
    utimesSync(path, 1, 1);
  }
  assert.equal(readFileSync(await write("d")).length, shared);
});
