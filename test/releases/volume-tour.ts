/** One volume that the commands and nodes of a release and of the checkout use in turn. */

import assert from "node:assert/strict";
import { VolumeUser } from "../integration/volume-user.ts";
import type { MixedMarket } from "./mixed-market.ts";
import { checkout, type Version } from "./version.ts";

/** It needs release 0.2.0 or newer. Returns the steps that follow the upgrade of the released provider. */
export async function volumeTour(market: MixedMarket, released: Version): Promise<() => Promise<void>> {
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

  return async () => {
    assert.equal(await user.look(old, "rm c"), "a=3 c=4 d=5");
    user.consumer.user.command = released.command;
    assert.equal(await user.look(current), "a=3 d=5");
  };
}
