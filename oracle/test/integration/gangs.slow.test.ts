import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { clusterOptions } from "./cluster-options.ts";

clusterOptions.gang = true;
const { aLease, kindsOf, look, openDriver, prepare, runToEnd, sh, soon, until } = await import("./leases.ts");
const driver = await openDriver();

describe("a cluster that schedules all pods of a lease or none", () => {
  it("gives no machine to a lease whose workers do not all find room, so that a smaller one runs", async () => {
    await using tooMany = await aLease({ workers: 3, resources: { gpus: 1 } });
    await driver.prepare(tooMany, soon());
    const seen = await until(driver, tooMany, "it says why", (now) => now?.reason !== undefined);
    assert.deepEqual([seen.stage, seen.reason], ["pending", "Unschedulable"]);

    await using fitting = await aLease({ workers: 2, resources: { gpus: 1 }, command: sh("true") });
    await prepare(driver, fitting);
    await driver.prepare(fitting, soon());
    assert.deepEqual(await kindsOf(fitting), ["Job", "NetworkPolicy", "PodGroup", "ServiceAccount"]);
    assert.equal((await runToEnd(driver, fitting)).end?.exitCode, 0);
    const states = (await look(driver, tooMany))?.workers.map(({ state }) => state);
    assert.deepEqual(states, ["pending", "pending", "pending"]);
  });
});
