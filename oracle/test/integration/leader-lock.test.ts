import assert from "node:assert/strict";
import { once } from "node:events";
import { it } from "node:test";
import { isDekuperError } from "@dekuper/protocol";
import { until as eventually } from "../until.ts";
import { ApiProxy } from "./api-proxy.ts";
import { anInstance, leaseOf, renewedAt, writeLock } from "./leader-locks.ts";
import { openDriver, soon } from "./leases.ts";
import { describeBeside } from "./side-by-side.ts";

describeBeside("the leader lock", { concurrency: true }, () => {
  it("is refused to a second instance, with the holder's name, until the first releases it", async () => {
    const [first, second] = [await openDriver(), await openDriver()];
    const holder = anInstance();
    const other = anInstance(holder.node);
    const lock = await first.acquireLeaderLock(holder, soon());
    await assert.rejects(second.acquireLeaderLock(other, soon()), (error: unknown) => {
      assert.ok(isDekuperError(error, "LEADER_LOCK_HELD"));
      assert.equal(error.details.holder, holder.instanceId);
      return true;
    });
    assert.equal((await leaseOf(holder)).spec?.holderIdentity, holder.instanceId);
    // A release gives up after a few seconds, which a busy machine may need.
    const release = () => lock.release().then(() => leaseOf(holder));
    await eventually(async () => (await release()).spec?.leaseDurationSeconds === 1, "it is about to expire");
    const take = () => second.acquireLeaderLock(other, soon()).then(Boolean, () => false);
    await eventually(take, "the second has it", 250);
    assert.equal((await leaseOf(holder)).spec?.holderIdentity, other.instanceId);
  });

  it("is taken back at once by the same instance after a kill", async () => {
    const instance = anInstance();
    await (await openDriver()).acquireLeaderLock(instance, soon());
    const lock = await (await openDriver()).acquireLeaderLock(instance, soon());
    assert.equal(lock.lost.aborted, false);
  });

  it("is taken from a holder that has not renewed it for 30 seconds", async () => {
    const driver = await openDriver();
    const dead = anInstance();
    const heir = anInstance(dead.node);
    await writeLock(dead, 20);
    await assert.rejects(driver.acquireLeaderLock(heir, soon()), { code: "LEADER_LOCK_HELD" });
    await writeLock(dead, 31);
    await driver.acquireLeaderLock(heir, soon());
    assert.equal((await leaseOf(dead)).spec?.holderIdentity, heir.instanceId);
  });

  it("is lost once another instance holds it, and renewed until then", async () => {
    const driver = await openDriver();
    const [kept, robbed] = [anInstance(), anInstance()];
    const [held, lost] = await Promise.all([
      driver.acquireLeaderLock(kept, soon()),
      driver.acquireLeaderLock(robbed, soon()),
    ]);
    const before = await renewedAt(kept);
    await writeLock(anInstance(robbed.node), 0);
    if (!lost.lost.aborted) await once(lost.lost, "abort", { signal: soon() });
    assert.ok(isDekuperError(lost.lost.reason, "LEADER_LOCK_HELD"));
    await eventually(async () => (await renewedAt(kept)) > before, "it is renewed", 250);
    assert.equal(held.lost.aborted, false);
    await held.release();
  });

  it("survives its own write if that arrives twice", async () => {
    const proxy = await ApiProxy.open();
    const driver = await openDriver({ kubeconfig: proxy.kubeconfig });
    const instance = anInstance();
    // Another node's lock makes the namespace. Nobody renews this one, so only the writes below are counted.
    await driver.acquireLeaderLock(anInstance(), soon());
    await writeLock(instance, 5);
    let again = 0;
    proxy.decide = ({ method, path }) => {
      if (method !== "PUT" || !path.includes(`/leases/node-${instance.node}`)) return "pass";
      again += 1;
      return again === 1 ? "twice" : "pass";
    };
    const lock = await driver.acquireLeaderLock(instance, soon());
    assert.equal(again, 2);
    assert.equal(lock.lost.aborted, false);
  });
});
