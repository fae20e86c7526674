import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { connect } from "@dekuper/client/node";
import { keccak256, toHex } from "viem";
import { spendingKeyOf } from "../../../../packages/client/src/model/keys.ts";
import { fullAccountOf } from "../../../../packages/client/src/run/account-view.ts";
import { newRecord } from "../../../../packages/client/src/run/phase.ts";
import { MarketFixture } from "../../market-fixture.ts";

describe("an account with earlier runs", () => {
  const market = new MarketFixture();
  market.attach();

  it("shows a run's payments as its statement does", async () => {
    for (const name of ["one", "two", "three"])
      await market.run(["run", await market.task(name, "true"), "--yes"]);
    const [quick, thorough] = await Promise.all(
      [[], ["--payments"]].map(async (flags) =>
        (await market.run(["show", "two", "--json", ...flags])).json<{ payments: object[] }>(),
      ),
    );
    assert.equal(quick?.payments.length, 1);
    assert.deepEqual(quick?.payments, thorough?.payments);
    assert.equal(
      (await market.run(["show", "two"])).stdout,
      (await market.run(["show", "two", "--payments"])).stdout,
    );
  });

  it("answers a long poll once the run has changed", async () => {
    await market.run(["run", await market.task("long", "sleep 600"), "--yes", "--detach"]);
    await market.untilPhase("long", "running");
    const poll = async (timeout: number) => {
      const env = { DEKUPER_LONG_POLL: JSON.stringify({ phase: "running", interval: 0.05, timeout }) };
      return (await market.run(["show", "long", "--json"], env)).json().phase;
    };
    const changed = poll(3_600);
    assert.equal(await poll(0.2), "running");
    await market.run(["stop", "long"]);
    assert.notEqual(await changed, "running");
  });

  it("gets a list that says where it is cut, unless it is JSON", async () => {
    await market.newConsumer(0);
    const network = JSON.parse(market.user.read("network.json"));
    await using dekuper = await connect({
      network: market.market.network,
      key: spendingKeyOf(network.burnerKey),
      stateFolder: market.stateDir,
    });
    const consumer = dekuper.account.access().key.account.address;
    for (let at = 1; at <= 60; at++) {
      const ended = {
        terms: { waits: true },
        end: { kind: "stopped" as const, at, words: "" },
        isClosed: true,
        revision: 1,
      };
      const id = keccak256(toHex(at));
      await fullAccountOf(dekuper).host.store.save(
        newRecord({ id, consumer, name: `old-${at}`, createdAt: 1_000 * at, ...ended }),
      );
    }
    const [cut, whole] = [await market.run(["list"]), await market.run(["list", "--all"])];
    assert.deepEqual(
      [cut, whole].map(({ stdout }) => stdout.match(/^old-/gm)?.length),
      [50, 60],
    );
    assert.match(cut.stdout, /^old-11 .*\nOlder runs .*list --all/m);
    assert.doesNotMatch(whole.stdout, /Older runs/);
    assert.equal((await market.list()).length, 60);
  });
});
