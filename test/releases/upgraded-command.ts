/** A user upgrades the command in the middle of a run. These tests know only the command line and its released JSON keys. */
import assert from "node:assert/strict";
import { it } from "node:test";
import type { Hex } from "viem";
import type { MixedMarket } from "./mixed-market.ts";
import { moveTour, startCounting } from "./move-tour.ts";
import { type Release, releases } from "./releases.ts";
import { assertOffers } from "./snapshots.ts";
import { checkout, type Version } from "./version.ts";

/** A run in the answer of `list`. */
interface Listed {
  readonly taskId: Hex;
  readonly leases: readonly { readonly node: Hex }[];
}

/** It needs release 0.2.0 or newer. `opened` is called when a test begins. */
export function testUpgradedCommand(
  release: Release,
  opened: () => { market: MixedMarket; released: Version },
): void {
  it(`a run that ${release.version}'s command started is moved, resumed and fetched by the checkout's command`, async () => {
    const { market, released } = opened();
    assertOffers(release, "json-move", await moveTour(market, released, checkout));
  });

  if (release === releases.at(-1))
    it(`a sweep of ${release.version} keeps its trials when the checkout's command widens it`, async () => {
      const { market, released } = opened();
      const user = await market.user(released);
      user.write({ code: "" });
      const file = user.task("grid", "echo $LR > /output/lr", { gpu: market.current.gpu, inputs: ["code"] });
      await user.json("run --sweep", "LR=1,3", file);
      user.command = checkout.command;
      const { sweep } = await user.json<{ sweep: { trials: { name: string; action: string }[] } }>(
        "run --sweep",
        "LR=3,2,1",
        file,
      );
      assert.deepEqual(
        sweep.trials.map(({ name, action }) => `${action} ${name}`),
        ["keep grid-2", "launch grid-3", "keep grid-1"],
      );
      assert.equal((await user.json<{ trials: object[] }>("show", "grid")).trials.length, 3);
    });

  for (const stop of ["stop", "stop --now"])
    it(`${release.version}'s background follower hires no provider after the checkout's \`${stop}\``, async () => {
      const { market, released } = opened();
      const user = await market.user(released);
      const { node, taskId } = await startCounting(user);
      user.command = checkout.command;
      assert.ok(user.hasBackground());
      await user.json(stop, "counting");
      // A follower that hired a replacement would go on following it.
      await user.untilBackgroundEnded();
      const runs = await user.json<Listed[]>("list");
      assert.deepEqual(
        runs.map((run) => [run.taskId, run.leases.map((lease) => lease.node)]),
        [[taskId, [node]]],
      );
      assert.equal((await user.json("account show")).ratePerHour, "0");
    });
}
