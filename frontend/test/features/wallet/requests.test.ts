import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { createMarket } from "@dekuper/client";
import { taskIdOf } from "@dekuper/protocol";
import { bytesToHex, createWalletClient, custom, stringToHex } from "viem";
import { sendAllCoin } from "../../../../packages/client/src/account/move-balance.ts";
import { signInMessage } from "../../../../packages/client/src/account/sign-in.ts";
import { poll } from "../../../../packages/client/src/base/polling.ts";
import type { Market } from "../../../../packages/client/src/chain/market.ts";
import {
  checkWalletRequest,
  type WalletRequest,
  type WalletTracker,
} from "../../../../packages/client/src/chain/wallet-request.ts";
import { startTestChain } from "../../../../packages/client/test/chain.ts";
import { registerNode } from "../../../../packages/client/test/operator.ts";
import { extendTask, randomDigest } from "../../../../packages/client/test/orders.ts";
import { startPublicRpc } from "../../../../packages/client/test/public-rpc.ts";
import { type MetaMask, metaMask } from "../../wallets/metamask.ts";
import { deploySafe, type Safe } from "../../wallets/safe.ts";
import { type TestWallet, unsupported } from "../../wallets/wallet.ts";

const DOLLAR = 1_000_000n;

describe("a request to a wallet", () => {
  let chain: Awaited<ReturnType<typeof startTestChain>>;
  before(async () => {
    chain = await startTestChain();
  });
  after(() => chain.stop());

  function marketOf({ address, request }: TestWallet, walletTracker?: WalletTracker): Market {
    const transport = custom({ request: (call) => request(call) });
    return createMarket({
      network: chain.network,
      wallet: createWalletClient({ account: address, transport }),
      walletTracker,
    });
  }

  /** Starts a withdrawal, and returns as soon as the wallet has answered. */
  async function startWithdrawal(
    wallet: TestWallet,
    amount = DOLLAR,
  ): Promise<{ result: ReturnType<Market["withdraw"]> }> {
    const answered = Promise.withResolvers<void>();
    const request: TestWallet["request"] = (call) =>
      wallet.request(call).finally(() => call.method === "eth_sendTransaction" && answered.resolve());
    const result = marketOf({ ...wallet, request }).withdraw(amount);
    await Promise.race([answered.promise, result]);
    return { result };
  }

  /** Checks a withdrawal once and gives up, as a page does that is closed. */
  async function abandonWithdrawal(wallet: TestWallet, amount = DOLLAR): Promise<WalletRequest> {
    let stored = "";
    const market: Market = marketOf(wallet, async (request, submit) => {
      const outcome = await checkWalletRequest(
        { ...market, client: market.publicClient },
        { ...request, id: await submit() },
      );
      stored = JSON.stringify(outcome);
      return outcome;
    });
    await assert.rejects(market.withdraw(amount), {
      code: "TRANSACTION_STUCK",
      message: "The request to withdraw has not taken effect yet.",
      hint: /can still execute it/,
      retryable: false,
    });
    return JSON.parse(stored).request;
  }

  const checkWithoutWallet = (
    request: WalletRequest,
    { publicClient: client, network } = chain.deployer.market,
  ) => checkWalletRequest({ client, network, wallet: undefined }, request);

  async function stuckMetaMask(): Promise<MetaMask> {
    const { key } = await chain.account({ balance: 5 });
    return metaMask({ network: chain.network, key: bytesToHex(key.reveal()), isStuck: true });
  }

  async function multisig(): Promise<Safe> {
    const safe = await deploySafe(chain, { owners: 2 });
    await chain.deployer.market.deposit(5n * DOLLAR, { to: safe.address, mints: true });
    return safe;
  }

  it("to sign in passes MetaMask's origin check only on the site that it names", async () => {
    const { address, request } = await stuckMetaMask();
    const message = signInMessage(chain.network.deployment, address, "https://app.test", 1);
    const call = { method: "personal_sign", params: [stringToHex(message), address] };
    assert.match(String(await request(call, "https://app.test")), /^0x[0-9a-f]{130}$/);
    await assert.rejects(request(call, "https://other.test"), /no sign-in message of the site/);
  });

  it("deposits with a permit that MetaMask has signed", async () => {
    const { key, address } = await chain.account({ wallet: 5 });
    const market = marketOf(metaMask({ network: chain.network, key: bytesToHex(key.reveal()) }));
    await market.deposit(5n * DOLLAR);
    assert.equal((await market.funds(address)).free, 5n * DOLLAR);
    assert.equal(await market.publicClient.getTransactionCount({ address }), 1);
  });

  it("succeeds with the new hash when it is sped up, and fails when it is cancelled", async () => {
    const wallet = await stuckMetaMask();
    const first = await startWithdrawal(wallet);
    assert.equal(await wallet.speedUp(), (await first.result).hash);
    const second = await startWithdrawal(wallet);
    await wallet.cancel();
    await assert.rejects(second.result, { message: /was cancelled or replaced/, retryable: false });
  });

  it("is decided long after its replacement, without the wallet", async () => {
    const wallet = await stuckMetaMask();
    const spedUp = await abandonWithdrawal(wallet);
    await wallet
      .speedUp()
      .then((hash) => chain.deployer.market.publicClient.waitForTransactionReceipt({ hash }));
    const cancelled = await abandonWithdrawal(wallet);
    await wallet.cancel();
    await chain.control.mine({ blocks: 70 });
    assert.equal((await checkWithoutWallet(spedUp)).state, "done");
    assert.equal((await checkWithoutWallet(cancelled)).state, "cancelled");
  });

  it("is one transaction for a Safe's deposit, and returns the chain's hash", async () => {
    const safe = await deploySafe(chain);
    const market = marketOf(safe);
    const { address: to } = await chain.account();
    const sent = [await market.deposit(5n * DOLLAR), await market.withdraw(DOLLAR)];
    assert.deepEqual(
      sent.map(({ hash }) => hash),
      safe.proposals.map(({ status }) => status.txHash),
    );
    const { coin } = await market.funds(to);
    assert.equal(coin + (await sendAllCoin(market, to)), (await market.funds(to)).coin);
  });

  it("is confirmed by its event alone when the wallet cannot resolve its own hash", async () => {
    const safe = await deploySafe(chain);
    const { address } = safe;
    const request: TestWallet["request"] = (call) =>
      /^eth_(chainId|sendTransaction)$/.test(call.method)
        ? safe.request(call)
        : Promise.reject(unsupported(call.method));
    const market = marketOf({ address, request });
    const other = await chain.account();
    const node = await registerNode(chain, other.address);
    await other.market.nameSuccessor(node.address, address);
    await chain.deployer.market.nameSuccessor("fee", address);
    const order = { specDigest: randomDigest(), label: randomDigest(), duration: 7_200, prepaid: 3_600 };
    const taskId = taskIdOf(chain.network.deployment, address, order);
    for (const action of [
      () => market.deposit(150n * DOLLAR, { mints: true }),
      () => market.deposit(0n, { to: other.address, coin: 5n }),
      () => market.withdraw(DOLLAR),
      () => market.withdraw(DOLLAR),
      async () => market.createTask(order, [await node.quote(taskId, DOLLAR)]),
      () => extendTask({ ...other, market }, node, taskId, 3_600).then(() => market.stopLeases(taskId)),
      () => market.endorsements.endorseNode(node.address, { owner: other.address, note: "Visited" }),
      () => market.endorsements.endorseAccount(other.address),
      () => market.endorsements.revoke(node.address, "Sold"),
      () => market.takeOver("fee"),
      () => market.nameSuccessor("fee", other.address),
      () => market.takeOver(node.address),
      () => market.nameSuccessor(node.address, other.address),
      () => market.retire(node.address),
    ])
      assert.equal((await action()).hash, safe.proposals.at(-1)?.status.txHash, String(action));
  });

  it("fails when the call inside a Safe's successful transaction fails", async () => {
    const safe = await multisig();
    const first = await startWithdrawal(safe, 3n * DOLLAR);
    const second = await startWithdrawal(safe, 4n * DOLLAR);
    assert.equal((await safe.execute()).transactionHash, (await first.result).hash);
    assert.equal((await safe.execute()).status, "success");
    await assert.rejects(second.result, { code: "TRANSACTION_REVERTED", message: /failed on the chain/ });
  });

  it("fails when a Safe's other owners reject it", async () => {
    const safe = await multisig();
    const { result } = await startWithdrawal(safe);
    await safe.reject();
    await assert.rejects(result, /was cancelled or replaced/);
  });

  it("stays pending until a Safe's other owners sign, also behind an RPC that limits logs", async (t) => {
    const safe = await multisig();
    let request = await abandonWithdrawal(safe);
    const { url } = await startPublicRpc(t, chain.rpcUrl, { logBlocks: 2 });
    const limited = createMarket({ network: { ...chain.network, rpcUrls: [url] } });
    assert.equal((await checkWithoutWallet(request, limited)).state, "pending");
    await chain.control.mine({ blocks: 50 });
    await safe.execute();
    const check = async (): Promise<string | undefined> => {
      const outcome = await checkWithoutWallet(request, limited);
      if (outcome.state !== "pending") return outcome.state;
      assert.ok(outcome.request.nextBlock > request.nextBlock);
      ({ request } = outcome);
      return undefined;
    };
    assert.equal(await poll(check, { everyMs: 0 }), "done");
  });

  it("quotes a wallet's error, and does not blame the RPC", async () => {
    const wallet = await stuckMetaMask();
    const request: TestWallet["request"] = (call) =>
      call.method === "eth_sendTransaction"
        ? Promise.reject(new Error("Transaction was rejected"))
        : wallet.request(call);
    await assert.rejects(marketOf({ ...wallet, request }).withdraw(DOLLAR), {
      message: "The wallet answered the request to withdraw with: Transaction was rejected.",
    });
  });
});
