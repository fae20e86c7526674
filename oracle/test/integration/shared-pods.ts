import { after, before } from "node:test";
import type { ClusterDriver } from "../../src/cluster/driver.ts";
import { aLease, dismiss, type LeaseWish, logOf, soon, type TestLease, until } from "./leases.ts";

type AttemptWish = Pick<LeaseWish, "command" | "env" | "runSeconds" | "grace">;

/**
 * Makes one lease for all tests of a group, because starting a pod costs far more than most commands. The tests must run one
 * after the other. Returns a function that ends the last command and gives the lease with its next attempt, not yet started.
 */
export function sharedPods(
  driver: ClusterDriver,
  request: LeaseWish = {},
): (attempt?: AttemptWish) => Promise<TestLease> {
  let lease: TestLease;
  before(async () => {
    lease = await aLease(request);
    await driver.prepare(lease, soon());
  });
  after(() => dismiss(lease));
  return async ({ command, env, grace, runSeconds = lease.run.runSeconds } = {}) => {
    const last = await until(
      driver,
      lease,
      "it has its pods",
      (seen) => seen !== undefined && seen.stage !== "pending",
    );
    if (last.stage === "running") {
      await driver.stopMain(lease, soon());
      await until(driver, lease, "the last command has ended", (seen) => seen?.stage === "ended");
    }
    const logs = await Promise.all(last.workers.map(({ rank }) => logOf(driver, lease, rank)));
    const usual = lease.run.spec;
    const spec = {
      ...usual,
      command: [...(command ?? usual.command)],
      env: { ...env },
      grace: grace ?? usual.grace,
    };
    return {
      ...lease,
      run: { ...lease.run, attempt: last.attempt + 1, spec, runSeconds },
      logFrom: logs.map((log) => Buffer.byteLength(log)),
    };
  };
}
