import assert from "node:assert/strict";
import { it } from "node:test";
import { ObjectStore, type Pod } from "../src/api/objects.ts";
import { reconcile } from "../src/controllers.ts";

it("a Job waits ten seconds before it replaces a pod that could not start", () => {
  const store = new ObjectStore();
  const podsAt = (now: number) => {
    reconcile(store, now);
    return store.list<Pod>("pods");
  };
  store.save("jobs", { metadata: { name: "worker", namespace: "lease" }, spec: { template: {} } });
  const [pod = assert.fail()] = podsAt(0);
  Object.assign(pod.status, { containerStatuses: [{ state: { terminated: { reason: "StartError" } } }] });
  store.delete("pods", pod, 1);
  assert.deepEqual(podsAt(0), [pod]);
  store.remove("pods", pod);
  assert.equal(podsAt(9_999).length, 0);
  assert.equal(podsAt(10_000).length, 1);
});
