import assert from "node:assert/strict";
import { it } from "node:test";
import type { Network } from "@dekuper/protocol";
import { withImages } from "../../src/founder/publish.ts";

it("an upgrade adds and replaces images, and keeps every one that a run may have begun with", () => {
  const upgrades = [{ torch: "t2", dekuper: "d1" }, { dekuper: "d2" }, { torch: "t1" }];
  let network = { images: { torch: "t1", agent: "a1" }, lab: {} } as unknown as Network;
  for (const built of upgrades) network = withImages(network, built as Network["images"]) as Network;
  assert.deepEqual(network.images, { torch: "t1", agent: "a1", dekuper: "d2" });
  assert.deepEqual(network.lab?.formerImages?.toSorted(), ["d1", "t2"]);
});
