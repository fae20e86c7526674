/** One volume that the commands and nodes of a release and of the checkout use in turn. */

import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { VolumeUser } from "../integration/volume-user.ts";
import { whyMissing } from "./history.ts";
import { MixedMarket } from "./mixed-market.ts";
import { firstRelease, releases } from "./releases.ts";
import { checkout, type Version, versionOf } from "./version.ts";

// Release 0.1.0 has no volumes.
for (const release of releases.filter((each) => each !== firstRelease)) {
  describe(`volumes and release ${release.version}`, {
    skip: await whyMissing(release),
    timeout: 1_800_000,
  }, () => {
    let released: Version;
    let market: MixedMarket;
    before(async () => {
      released = await versionOf(release);
      market = await MixedMarket.open(released);
    });
    after(() => market?.[Symbol.asyncDispose]());

    it("lose nothing between both commands and both nodes, in a merge, and in the node's upgrade", async () => {
      const user = new VolumeUser(await market.network.consumer());
      const { released: old, current } = market;
      user.consumer.user.command = released.command;
      await user.look(old, "echo 1 > a; echo 1 > gone");
      assert.equal(await user.look(current, "echo 2 > b; rm gone"), "a=1 gone=1");
      assert.equal(await user.look(current, "echo 3 > a"), "a=1 b=2");

      user.consumer.user.command = checkout.command;
      const [one, two] = await Promise.all([
        user.hold("one", old, "echo 4 > c"),
        user.hold("two", current, "echo 5 > d"),
      ]);
      await Promise.all([user.release("one", one), user.release("two", two)]);
      assert.equal(await user.look(old, "rm b"), "a=3 b=2 c=4 d=5");

      await market.upgrade();
      assert.equal(await user.look(old, "rm c"), "a=3 c=4 d=5");
      user.consumer.user.command = released.command;
      assert.equal(await user.look(current), "a=3 d=5");
    });
  });
}
