/** Holds the advised and reserved coin against what geth charges. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { createMarket } from "@dekuper/client";
import { coinToSend, gasLimitOf, gasOf, type Network, readGasPrices } from "@dekuper/protocol";
import { RULES } from "../../devnet/market/src/geth.ts";
import { walletClientOf } from "../../packages/client/src/chain/network-client.ts";
import { newSpendingKey } from "../../packages/client/src/model/keys.ts";
import { deployMarket, mint, testChainAt } from "../../packages/client/test/chain.ts";
import { startChain } from "./public-chain.ts";
import { hire, readReceipts } from "./receipts.ts";

for (const rules of RULES)
  describe(`gas under the rules of ${rules}`, () => {
    const cleanUp = new AsyncDisposableStack();
    const t = { after: (end: () => unknown) => cleanUp.defer(async () => void (await end())) } as never;
    let network: Network;
    let used: Awaited<ReturnType<typeof readReceipts>>;
    const readPrices = () => readGasPrices(createMarket({ network }).publicClient, network.deployment);

    before(async () => {
      network = await deployMarket((await startChain(t, { rules })).rpcUrl, "test/UsdcLike");
      used = await readReceipts(network);
    });
    after(() => cleanUp.disposeAsync());

    it("prices code and storage by the same rules", () => {
      const isDear = rules === "amsterdam";
      assert.deepEqual([used.founding > 2n ** 24n, used.later.createTask > 500_000n], [isDear, isDear]);
    });

    it("reckons each call at its dearest receipt or more, and at less than four times that", async () => {
      const prices = await readPrices();
      const { first, later, stop, deposit, register } = used;
      const receipts = { ...first, claim: later.claim, stop, deposit, register };
      for (const [call, gas] of Object.entries(receipts)) {
        const reckoned = gasOf(call as keyof typeof receipts, prices);
        assert.ok(reckoned >= gas && reckoned < 4n * gas, `${call}: reckoned ${reckoned}, used ${gas}`);
      }
      assert.ok(gasLimitOf(gasOf("complete", prices)) >= first.complete + used.checkpoint);
    });

    it("lets a new consumer order and stop with no more than the coin that an order asks for", async () => {
      const { deployer } = testChainAt(network);
      const key = newSpendingKey();
      const market = createMarket({ network, wallet: walletClientOf(network, key.account) });
      const consumer = { key, market, address: key.account.address };
      await mint(network, deployer.address, 20);
      await deployer.market.deposit(20_000_000n, { to: consumer.address });
      const refused = await hire(consumer, used.node).catch((error) => error);
      assert.partialDeepStrictEqual(refused.details, { account: consumer.address, has: 0n });
      const prices = await readPrices();
      assert.ok((await market.coinFor(1)) >= coinToSend(used.first.createTask, prices));
      await deployer.market.deposit(0n, { to: consumer.address, coin: await market.coinFor(1) });
      const { taskId } = await hire(consumer, used.node);
      await market.stopLeases(taskId);
      const [task, lease] = await Promise.all([market.task(taskId), market.lease(taskId)]);
      assert.ok(task && lease && lease.endsAt < task.startedAt + task.prepaid);
    });
  });
