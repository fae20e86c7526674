import assert from "node:assert/strict";
import { test } from "node:test";
import type { TreeIndex } from "@dekuper/protocol";
import { mergeLayers, podPathOf } from "../../../src/run/after/merge.ts";

/** Builds a worker's index from paths in the pod. A leading `-` marks a deletion. The files' size is `version`. */
function indexOf(paths: string, version: number): TreeIndex {
  const entryOf = (path: string) =>
    path.startsWith("/output/") ? { path: path.slice(8) } : { path, work: true as const };
  const all = paths.split(" ");
  const files = all
    .filter((path) => !path.startsWith("-"))
    .map((path) => ({ ...entryOf(path), mode: 0o644, mtime: 1, size: version, parts: [] }));
  const deleted = all.filter((path) => path.startsWith("-")).map((path) => entryOf(path.slice(1)));
  return {
    version: 1,
    parts: [],
    files,
    links: [],
    folders: [],
    podOnly: { deleted },
    skipped: [],
    unnamed: 0,
  };
}

/** Each run lists its workers' paths, divided by ` | `. `edits` are newer than the first run only. */
function merged(runs: readonly string[], { workers = 1, edits = [] as string[] } = {}) {
  const layers = runs.map((run, at) => ({
    indexes: run.split(" | ").map((paths) => indexOf(paths, at + 1)),
    newerInputs: at === 0 ? edits : [],
  }));
  const { kept, ...rest } = mergeLayers(layers, workers);
  const names = [...kept].map(([entry, rank]) =>
    "size" in entry ? `${podPathOf(entry)}:${entry.size}${rank ? `@${rank}` : ""}` : `-${entry.path}`,
  );
  return { ...rest, kept: names.sort().join(" ") };
}

test("the newest run that wrote or deleted a path decides, in each folder", () => {
  assert.equal(
    merged(["a b c/d /output/a /output/b", "a -c -/output/b", "e"]).kept,
    "-c /output/a:1 a:2 b:1 e:3",
  );
});

test("a file replaces an earlier folder, and a folder an earlier file", () => {
  assert.equal(merged(["a/x b", "a b/y"]).kept, "a:2 b/y:2");
});

test("a folder that was deleted and created again has only its new files", () => {
  assert.equal(merged(["data/old", "-data", "data/new"]).kept, "-data data/new:3");
});

test("an edit wins over the runs before it, but neither over later ones nor over /output", () => {
  const { kept, replaced } = merged(["a b -c /output/a", "b"], { edits: ["a", "b", "c"] });
  assert.deepEqual([kept, replaced], ["/output/a:1 b:2", ["a"]]);
});

test("all workers get all shards and their own version of a shared path, and other versions are named", () => {
  const run = "log s0 | log s1 | log s2";
  assert.deepEqual(merged([run], { workers: 2 }), {
    kept: "log:1 log:1@1 s0:1 s1:1 s2:1",
    replaced: [],
    contested: ["log"],
  });
  assert.deepEqual(merged([run], { workers: 4 }).contested, []);
});

test("the home folder is not inherited", () => {
  assert.equal(merged(["a .cache/.dekuper/home/.netrc"]).kept, "a:1");
});
