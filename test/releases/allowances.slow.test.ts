/** Allowances and managed runs of release 0.3.0, in a market that has the registry. The checkout reaches their money on the chain alone. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import type { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";
import { aTraining, managedBy, type Shown } from "../managed/training.ts";
import { whyMissing } from "./history.ts";
import { openReleasedMarket } from "./released-market.ts";
import { releases } from "./releases.ts";
import { checkout, type Version, versionOf } from "./version.ts";

const release = releases.find(({ version }) => version === "0.3.0") ?? assert.fail();

describe("allowances of release 0.3.0 and the checkout", { skip: await whyMissing(release) }, () => {
  let released: Version;
  let network: TestMarket;
  before(async () => {
    released = await versionOf(release);
    ({ network } = await openReleasedMarket(released, { images: ["busybox", "dekuper"] }));
  });
  after(() => network?.[Symbol.asyncDispose]());

  it("the checkout lists, stops and refunds an allowance and a managed run that the release made", async () => {
    const { user, path, funds } = await aTraining(network, "nightly", { env: { HOLD: "1" } });
    const [start, key] = [await funds(), user.path("ci.key")];
    user.command = released.command;
    await user.json("allowance", "give", "ci", "5", "--export", key);
    const holder = user.otherMachine().with({ env: { DEKUPER_KEY: key } });
    const job = holder.start("run", holder.task("check", "echo $((6 * 7)) begun; sleep 600"), "--yes");
    await user.json("run", path, ...managedBy(network.provider(1)), "--detach");
    await Promise.all([job.until(/42 begun/), user.untilLogged("nightly", /step 10/)]);

    user.command = checkout.command;
    assert.partialDeepStrictEqual(await user.json("allowance", "list"), [
      { name: "ci", running: 1 },
      { running: 1 },
    ]);
    await user.json("stop", "nightly", "--now");
    assert.partialDeepStrictEqual(await user.json("allowance", "close", "ci"), { stopped: 1 });
    const isRefunded = async (): Promise<boolean> => {
      const cost = (await user.json<Shown[]>("list")).reduce((sum, run) => sum + BigInt(run.cost), 0n);
      return (await funds()) === start - cost;
    };
    await until("all that was not spent is back", isRefunded, { intervalMs: 2_000 });
  });
});
