import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { TreeIndex } from "@dekuper/protocol";
import { mergeLayers, podPathOf } from "../../../src/run/after/merge.ts";
import { layOutPeers } from "../../../src/run/after/peers.ts";

/** Builds an index from paths in the pod. A leading `-` marks a deletion, and `+` a file of the setup. */
function indexOf(text: string): TreeIndex {
  const entryOf = (path: string) =>
    path.startsWith("/output/") ? { path: path.slice(8) } : { path, work: true as const };
  const paths = text.split(" ");
  const files = paths
    .filter((path) => !path.startsWith("-"))
    .map((path) => ({
      ...{ ...entryOf(path.replace("+", "")), mode: 0o644, mtime: 1, size: 1, parts: [] },
      ...(path.startsWith("+") && { bySetup: true as const }),
    }));
  const deleted = paths.filter((path) => path.startsWith("-")).map((path) => entryOf(path.slice(1)));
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

/** Returns the files that a run finds after these members. */
function filesAfter(...members: string[]): string[] {
  const peers = members.map((paths, at) => ({ name: `t-${at + 1}`, indexes: [indexOf(paths)] }));
  const { relocations } = layOutPeers(peers);
  const { kept } = mergeLayers(
    peers.map(({ indexes }) => ({ indexes, newerInputs: [] })),
    1,
    relocations,
  );
  return [...kept.keys()]
    .map(
      (entry) =>
        `${"size" in entry ? "" : "-"}${podPathOf({ ...entry, path: relocations.get(entry) ?? entry.path })}`,
    )
    .sort();
}

describe("the files of a group's members", () => {
  it("stay in place if each member has its own paths", () => {
    assert.deepEqual(filesAfter("scores/1 /output/a", "scores/2 /output/b"), [
      "/output/a",
      "/output/b",
      "scores/1",
      "scores/2",
    ]);
  });

  it("go below the members' names where several have written a path", () => {
    assert.deepEqual(filesAfter("model /output/m only", "model /output/m"), [
      "/output/t-1/m",
      "/output/t-2/m",
      "only",
      "t-1/model",
      "t-2/model",
    ]);
  });

  it("are all kept if one has a file where another has a folder", () => {
    assert.deepEqual(filesAfter("x", "x/y"), ["t-1/x", "t-2/x/y"]);
  });

  it("survive another member's deletion, whereas a deletion by all carries over", () => {
    assert.deepEqual(filesAfter("data/new -old", "-data -old"), ["-old", "data/new"]);
  });

  it("get another folder if a member has written below its own name", () => {
    assert.deepEqual(filesAfter("log t-1/log", "log"), ["t-1/log", "t-1_/log", "t-2/log"]);
  });

  it("arrive once if the setup has written them", () => {
    assert.deepEqual(filesAfter("+build/lib", "+build/lib"), ["build/lib"]);
  });
});
