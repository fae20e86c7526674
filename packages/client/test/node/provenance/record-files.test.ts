import assert from "node:assert/strict";
import { readFileSync, rmSync, statSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import type { RepeatableRun } from "../../../src/model/provenance.ts";
import { archivePathIn, writeRecordFiles } from "../../../src/node/provenance/record-files.ts";

it("trials that end at once share one copy of their archive, unless another run has replaced it", async () => {
  const state = scratchFolder({ "sources/code.zip": "the sweep's code" });
  const write = async (name: string): Promise<string> => {
    await writeRecordFiles(state, join(state, name), { task: { archive: "code" } } as RepeatableRun);
    return archivePathIn(join(state, name));
  };
  const copies = await Promise.all(["a", "b", "c"].map(write));
  assert.equal(new Set(copies.map((path) => statSync(path).ino)).size, 1);

  for (const path of copies) {
    rmSync(path);
    writeFileSync(path, "a resumed run's code");
    utimesSync(path, 1, 1);
  }
  assert.equal(readFileSync(await write("d"), "utf8"), "the sweep's code");
});
