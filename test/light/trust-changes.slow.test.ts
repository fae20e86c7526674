import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import type { RunDetails } from "@dekuper/client";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { jsonHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import type { User } from "../kit/user.ts";
import { managedBy } from "../managed/training.ts";

reuseCommandProcesses();

const network = await TestMarket.open({
  mode: "light",
  providers: 3,
  images: ["busybox", "dekuper"],
  unendorsed: [0, 2],
});
after(() => network[Symbol.asyncDispose]());
const [stranger, endorsed] = [network.provider(0).operator.address, network.provider(1).operator.address];

const untilRunningAt = (user: User, node: string) =>
  until(
    `the run to be at ${node}`,
    async () => {
      const { leases, status } = await jsonHere<RunDetails>(user, "show", "job");
      return leases[0]?.node === node && status?.phase === "running";
    },
    { intervalMs: 2_000 },
  );

describe("a change of trust after the launch", { concurrency: true }, () => {
  it("lets a run leave a blocked node for a stranger, if the move admits anyone", async () => {
    const { user } = await network.consumer();
    await user.json("run", user.task("job", HOLD), "--detach");
    await untilRunningAt(user, endorsed);
    await jsonHere(user, "trust", "block", endorsed);
    assert.match(await user.start("move", "job", "--to", stranger).said(1), /not\s+trusted/);
    await user.json("move", "job", "--to", stranger, "--trust", "anyone");
    await untilRunningAt(user, stranger);
    await jsonHere(user, "extend", "job", "1m", "--yes");
    await jsonHere(user, "stop", "job", "--now");
  });

  it("reaches a managed run's controller", async () => {
    const { user } = await network.consumer();
    await user.json(
      "run",
      user.task("job", HOLD, { budget: 2 }),
      "--detach",
      ...managedBy(network.provider(2)),
    );
    await untilRunningAt(user, endorsed);
    const change = async (verb: string): Promise<void> =>
      assert.deepEqual((await jsonHere<{ warnings: string[] }>(user, "trust", verb, stranger)).warnings, []);
    await change("block");
    assert.match(await user.start("move", "job").said(1), /blocked\s+by\s+you/);
    await change("add");
    await user.json("move", "job");
    await untilRunningAt(user, stranger);
  });
});
