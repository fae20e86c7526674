import assert from "node:assert/strict";
import { it } from "node:test";
import type { TreeIndex } from "@dekuper/protocol";
import { hasSavedWork, PRIVATE_TREE_PREFIX } from "@dekuper/protocol";
import { layoutOf } from "../../src/data/layout.ts";
import { restartLocatorOf } from "../../src/data/sink.ts";

const MODEL = `${PRIVATE_TREE_PREFIX}home/model`;
const treeWith = (size: number, target = "model"): TreeIndex => ({
  version: 1,
  parts: [],
  files: [],
  links: [],
  folders: [],
  skipped: [],
  unnamed: 0,
  shadowed: {
    files: [{ path: MODEL, size, mode: 0o644, mtime: 0, parts: [] }],
    links: [{ path: `${MODEL}.link`, target }],
  },
});

it("a model at home is saved work, but a scratch file is not", () => {
  assert.deepEqual([treeWith(2 ** 20), treeWith(100)].map(hasSavedWork), [true, false]);
});

it("each worker's private files lie apart from the output, and no link leads out of them", () => {
  const { files, shadowed, shadowedLinks } = layoutOf([
    { rank: 0, index: treeWith(1, "../../../x") },
    { rank: 1, index: treeWith(1) },
  ]);
  assert.deepEqual(
    [...files, ...shadowed, ...shadowedLinks].map(({ path }) => path),
    ["private/home/model", "private/worker-1/home/model", "private/worker-1/home/model.link"],
  );
});

it("a restart from a result takes the private files of the last good snapshot", () => {
  const paths = ["private/worker-1/home/model", "private/snapshot/worker-1/home/model"];
  assert.deepEqual(paths.map(restartLocatorOf(paths)), [
    undefined,
    { path: `worker-1/${MODEL}`, isShadowed: true },
  ]);
});
