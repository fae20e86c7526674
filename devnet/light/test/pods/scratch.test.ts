import assert from "node:assert/strict";
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { makePodsDir } from "../../src/pods/scratch.ts";

it("pods avoid a folder that is missing or that a shell would misread, and leave nothing in it", async () => {
  const spaced = join(scratchFolder({ "a b/file": "" }), "a b");
  const unusable = [join(spaced, "missing"), spaced];
  await assert.rejects(makePodsDir(unusable), /pods cannot run in any of .*a b$/);
  const dir = await makePodsDir([...unusable, "/tmp"]);
  rmSync(dir, { recursive: true });
  assert.match(dir, /^\/tmp\/dekuper-\w+$/);
  assert.deepEqual(readdirSync(spaced), ["file"]);
});
