/** Gives and closes allowances on geth, whose estimates and rules for keys with code differ from anvil's. */
import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { ADVISED_ORDERS, MIN_SECONDS } from "@dekuper/protocol";
import { parseGwei } from "viem";
import { RULES, type Rules } from "../../devnet/market/src/geth.ts";
import { sendAllCoin } from "../../packages/client/src/account/move-balance.ts";
import { newSpendingKey } from "../../packages/client/src/model/keys.ts";
import {
  asIssuer,
  DOLLAR,
  giveCode,
  openAllowances,
  prepareOrder,
  withoutRegistry,
} from "../../packages/client/test/allowance-fixture.ts";
import { deployMarket, testChainAt } from "../../packages/client/test/chain.ts";
import { registerNode } from "../../packages/client/test/operator.ts";
import { startChain } from "./public-chain.ts";

async function startMarket(t: TestContext, rules: Rules) {
  // A fixed tip keeps the fee steady while the base fee of the idle chain falls.
  const { rpcUrl } = await startChain(t, { rules, gasPrice: parseGwei("2") });
  const chain = testChainAt(await deployMarket(rpcUrl, "test/UsdcLike"));
  return { chain, ...chain, node: await registerNode(chain, chain.deployer.address) };
}

describe("allowances on geth", { concurrency: true }, () => {
  for (const rules of RULES) {
    it(`a lab of three works with the advised gas under the rules of ${rules}`, async (t) => {
      const { network, deployer, node } = await startMarket(t, rules);
      const key = newSpendingKey();
      const coin = await deployer.market.coinFor(ADVISED_ORDERS);
      await deployer.market.deposit(6n * DOLLAR, { to: key.account.address, coin, mints: true });
      const lab = openAllowances([key], { network });
      for (const name of ["ada", "ben", "chen"]) {
        const member = await lab.give(name, 2n * DOLLAR);
        assert.ok((await deployer.market.funds(member.address)).coin >= (await deployer.market.coinFor(1)));
        await (await prepareOrder(node, member.key, DOLLAR))();
      }
      const closed = await lab.close("chen", { now: true });
      assert.deepEqual(
        [closed.stopped, closed.amount + closed.locked, closed.coin > 0n],
        [1, 2n * DOLLAR, true],
      );
    });

    it(`close ends billing despite a paused token and code on the key, and refunds later, under the rules of ${rules}`, async (t) => {
      const { chain, network, node } = await startMarket(t, rules);
      const { key, address, market } = await chain.account({ balance: 10 });
      const member = await openAllowances([key], { network: withoutRegistry(network) }).give(
        "ada",
        8n * DOLLAR,
      );
      const nested = await openAllowances([member.key], { network }).give("ci", 3n * DOLLAR);
      for (const holder of [member, member, nested]) await (await prepareOrder(node, holder.key, DOLLAR))();
      const lab = openAllowances([key], { network });
      await sendAllCoin(lab.holder(member.key).market, address);
      await giveCode(chain, member.key);
      await asIssuer(chain, "setPaused", true);

      assert.match((await lab.close("ada", { now: true })).refundProblem ?? "", /paused/);
      const now = Number((await market.head()).timestamp);
      const runs = [...(await market.runs(member.address)), ...(await market.runs(nested.address))];
      const areStopped = runs.map(({ leases }) =>
        leases.every(({ fundedUntil = 0 }) => fundedUntil <= now + MIN_SECONDS),
      );
      assert.deepEqual(areStopped, [true, true, true]);

      await asIssuer(chain, "setPaused", false);
      const { locked } = await lab.close("ada");
      assert.ok(locked < DOLLAR);
      assert.equal((await market.funds(address)).free, 10n * DOLLAR - locked);
      for (const holder of [member, nested])
        assert.ok((await market.funds(holder.address)).coin < (await market.coinFor(1)) / 4n);
    });
  }
});
