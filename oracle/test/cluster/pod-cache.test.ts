import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { PodJson, VersionedList } from "../../src/cluster/api/kubernetes-api.ts";
import { PodCache } from "../../src/cluster/pod-cache.ts";

const aPod = (uid: string, version: number): PodJson => ({
  metadata: { uid, namespace: "lease", resourceVersion: `${version}` },
});
const listOf =
  (version: number, ...items: PodJson[]) =>
  async () => ({ version, items });

describe("the cache of pods", () => {
  it("adds, changes and deletes pods by events", async () => {
    const cache = new PodCache();
    await cache.refresh(listOf(10, aPod("a", 1), aPod("b", 2)));
    cache.apply({ pod: aPod("a", 11), isDeleted: true });
    cache.apply({ pod: aPod("b", 12), isDeleted: false });
    cache.apply({ pod: aPod("c", 13), isDeleted: false });
    assert.deepEqual(cache.of("lease"), [aPod("b", 12), aPod("c", 13)]);
  });

  it("lets no late event bring back a pod that a list has shown gone", async () => {
    const cache = new PodCache();
    await cache.refresh(listOf(10), "lease");
    cache.apply({ pod: aPod("a", 9), isDeleted: false });
    assert.deepEqual(cache.of("lease"), []);
  });

  it("lets no slow list undo a newer event or a later list", async () => {
    for (const overtake of [
      (cache: PodCache) => cache.apply({ pod: aPod("a", 11), isDeleted: false }),
      (cache: PodCache) => cache.refresh(listOf(11, aPod("a", 11)), "lease"),
    ]) {
      const cache = new PodCache();
      const slow = Promise.withResolvers<VersionedList<PodJson>>();
      const listed = cache.refresh(() => slow.promise);
      await overtake(cache);
      slow.resolve({ version: 10, items: [aPod("a", 1)] });
      await listed;
      assert.deepEqual(cache.of("lease"), [aPod("a", 11)]);
    }
  });

  it("believes the next list after a lost event, even if the cluster's versions went back", async () => {
    const cache = new PodCache();
    cache.apply({ pod: aPod("a", 900), isDeleted: false });
    await cache.refresh(listOf(10, aPod("b", 2)));
    assert.deepEqual(cache.of("lease"), [aPod("b", 2)]);
  });
});
