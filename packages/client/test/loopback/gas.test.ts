import { deepEqual, equal, match, ok, rejects } from "node:assert/strict";
import { after, describe, it } from "node:test";
import { createMarket } from "@dekuper/client";
import type { DekuperError } from "@dekuper/protocol";
import { parseEther } from "viem";
import { chainOf } from "../../src/chain/network-client.ts";
import { chargeL1Fee, startTestChain } from "../chain.ts";

const chain = await startTestChain();
after(() => chain.stop());
const network = { ...chain.network, chain: { name: "Campus", coin: "CAM", explorer: "https://scan.test" } };

describe("a consumer's gas", () => {
  it("that is lacking is named with amount and address, and that amount is enough", async () => {
    const { address, market: own } = await chain.account({ balance: 1 });
    const market = createMarket({ network, wallet: own.wallet });
    await chain.control.setBalance({ address, value: 0n });
    const { code, message, hint } = (await market.withdraw(1n).catch((error) => error)) as DekuperError;
    equal(code, "INSUFFICIENT_GAS");
    match(message, new RegExp(`^${address} has 0 CAM, and needs 0\\.\\d+ CAM to withdraw\\.$`));
    const [, amount = ""] = new RegExp(`^Send ([\\d.]+) CAM to ${address} on Campus\\.$`).exec(hint) ?? [];
    await chain.control.setBalance({ address, value: parseEther(amount) });
    await market.withdraw(1n);
  });

  it("counts the coin that a deposit passes on", async () => {
    const { market } = await chain.account();
    await rejects(market.deposit(0n, { to: chain.deployer.address, coin: parseEther("2") }), {
      code: "INSUFFICIENT_GAS",
      message: /has 1 ETH, and needs 2.1 ETH to deposit/,
    });
  });

  it("is known at the contracts of release 0.1.0 too", async (t) => {
    const released = await startTestChain(undefined, { isReleased: true });
    t.after(() => released.stop());
    ok((await released.deployer.market.coinFor(1)) > 0n);
  });

  it("includes a rollup's L1 fee for each order and each stop", async (t) => {
    const { market } = chain.deployer;
    const without = await market.coinFor(10);
    ok(without > 0n);
    t.after(await chargeL1Fee(chain, parseEther("1")));
    equal((await market.coinFor(10)) - without, parseEther("20"));
  });
});

it("gives a wallet the chain's name, coin and explorer, and else the market's name", () => {
  const { name, nativeCurrency, blockExplorers } = chainOf(network);
  deepEqual(
    [name, nativeCurrency.symbol, blockExplorers?.default.url],
    ["Campus", "CAM", "https://scan.test"],
  );
  deepEqual(
    [chainOf(chain.network).name, chainOf(chain.network).nativeCurrency.symbol],
    [network.name, "ETH"],
  );
});
