import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { until as eventually } from "../../../test/kit/until.ts";
import { core } from "./embedded-cluster.ts";
import { aLease, logOf, openDriver, prepare, runToEnd, sh, soon, type TestDriver, until } from "./leases.ts";
import { withoutPacketFilter } from "./packet-filter.ts";

async function canariesOf({ node }: TestDriver) {
  const { items } = await core.listNamespace({
    labelSelector: `dekuper.io/node=${node},dekuper.io/probe=canary`,
  });
  const active = items.filter(({ status }) => status?.phase === "Active");
  const lists = await Promise.all(
    active.map(({ metadata }) => core.listNamespacedPod({ namespace: metadata?.name ?? "" })),
  );
  return lists.flatMap((list) => list.items);
}

describe("a new pod whose network policy comes late", () => {
  it("runs nothing until then, also if its canary dies or the daemon restarts meanwhile", async () => {
    await using first = await openDriver({ policyGate: "strict" });
    await using lease = await aLease({ command: sh("echo begun") });
    await using driver = await withoutPacketFilter(async () => {
      await first.prepare(lease, soon());
      await until(first, lease, "it waits", (seen) =>
        /waiting for its network policy/.test(seen?.message ?? ""),
      );
      await first.stop();
      const second = await openDriver({ policyGate: "strict", node: first.node });
      await eventually("its canary runs", async () => {
        await second.observe(soon());
        return (await canariesOf(second))[0]?.status?.phase === "Running";
      });
      const { name = "", namespace = "" } = (await canariesOf(second))[0]?.metadata ?? {};
      await core.deleteNamespacedPod({ name, namespace });
      const { stage, reason } = await until(
        second,
        lease,
        "it is overdue",
        (seen) => seen?.stage !== "pending" || /can still reach a pod/.test(seen.message ?? ""),
      );
      assert.deepEqual([stage, reason], ["pending", "NetworkPolicyNotEnforced"]);
      await assert.rejects(second.run(lease, lease.run, lease.parts, soon()), /not ready/);
      return second;
    });
    await runToEnd(driver, lease);
    assert.equal(await logOf(driver, lease), "begun\n");
  });

  it("shares its machine's canary, which goes with the daemon", async () => {
    await using driver = await openDriver({ policyGate: "strict" });
    await using lease = await aLease({ workers: 2 });
    await prepare(driver, lease);
    assert.equal((await canariesOf(driver)).length, 1);
    await driver.stop();
    assert.deepEqual(await canariesOf(driver), []);
  });
});
