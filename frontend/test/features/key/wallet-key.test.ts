import assert from "node:assert/strict";
import { it } from "node:test";
import { type Address, bytesToHex, zeroAddress } from "viem";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import type { Market } from "../../../../packages/client/src/chain/market.ts";
import type { MarketWallet } from "../../../../packages/client/src/chain/network-client.ts";
import type { SpendingKey } from "../../../../packages/client/src/model/keys.ts";
import { storeCurrentKey } from "../../../features/key/kept-key.ts";
import { deriveKeyFromWallet } from "../../../features/key/wallet-key.ts";
import "../local-storage.ts";

Object.defineProperty(globalThis, "location", { value: { origin: "https://app.example.org" } });

/** A market without marks, in which the first two accounts that are read have money and gas. */
function aMarket(): Market {
  const funded = new Set<Address>();
  return {
    network: { deployment: { chainId: 1, taskRegistry: zeroAddress } },
    publicClient: { getBalance: async () => 0n, getTransactionCount: async () => 0 },
    coinFor: async () => 1n,
    funds: async (address: Address) => {
      if (funded.size < 2) funded.add(address);
      const amount = BigInt(funded.has(address));
      return { free: amount, coin: amount, tokens: 0n };
    },
  } as unknown as Market;
}

it("a sign-in skips a refilled key without a mark, and asks for no unused key in a browser that knows the account", async (t) => {
  const market = aMarket();
  const account = privateKeyToAccount(generatePrivateKey());
  const signMessage = t.mock.fn(account.signMessage);
  const wallet = { account, signMessage } as unknown as MarketWallet;
  const signIn = () => deriveKeyFromWallet(market, wallet, { isReleased: false, isThorough: false });
  const secretOf = (key: SpendingKey) => bytesToHex(key.reveal());
  const { key, former } = await signIn();
  assert.equal(former.length, 1);
  const { deployment } = market.network;
  storeCurrentKey(deployment, { secret: secretOf(key), isSafe: true, former: former.map(secretOf) });
  storeCurrentKey(deployment, undefined);
  signMessage.mock.resetCalls();
  assert.equal((await signIn()).key.account.address, key.account.address);
  assert.equal(signMessage.mock.callCount(), 2);
});
