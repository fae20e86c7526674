import { deepEqual, equal, notEqual } from "node:assert/strict";
import { after, describe, it } from "node:test";
import {
  createMarket,
  moveBalance,
  rotateKey,
  type SpendingKey,
  signIn,
  walletClientOf,
} from "@dekuper/client";
import { parseEther } from "viem";
import { parseSiweMessage, validateSiweMessage } from "viem/siwe";
import { startTestChain } from "../chain.ts";

const chain = await startTestChain();
after(() => chain.stop());

/** A wallet at a site. `change` may spoil what it signs. */
async function aPlace(change = (message: string, _count: number) => message) {
  const { market, key, address } = await chain.account({ wallet: 10 });
  const real = walletClientOf(chain.network, key.account);
  const signed: string[] = [];
  const signMessage: typeof real.signMessage = async ({ message }) =>
    real.signMessage({ message: change(`${message}`, signed.push(`${message}`)) });
  const fund = ({ account }: SpendingKey) =>
    market.deposit(5_000_000n, { to: account.address, coin: parseEther("0.1") });
  return {
    place: { market, wallet: { ...real, signMessage }, origin: "https://app.example.org" },
    signed,
    address,
    fund,
  };
}

const addressOf = ({ account }: SpendingKey) => account.address;

describe("a sign-in", () => {
  it("asks twice for an ERC-4361 message that names the site, and another site gets another key", async () => {
    const { place, signed, address } = await aPlace();
    const { key, isRecoverable } = await signIn(place);
    deepEqual([isRecoverable, signed.length, signed[0]], [true, 2, signed[1]]);
    equal(
      validateSiweMessage({ message: parseSiweMessage(signed[0] ?? ""), address, domain: "app.example.org" }),
      true,
    );
    notEqual(addressOf((await signIn({ ...place, origin: "https://app.example.com" })).key), addressOf(key));
  });

  it("keeps its message, because another one would lose every account", async () => {
    const { place, signed, address } = await aPlace();
    await signIn(place);
    equal(
      signed[0],
      `app.example.org wants you to sign in with your Ethereum account:
${address}

Open key 1 of your Dekuper balance. Whoever has this signature can spend that balance.

URI: https://app.example.org
Version: 1
Chain ID: 31337
Nonce: dekuperkey1
Issued At: 2026-01-01T00:00:00.000Z
Resources:
- eip155:31337:${chain.network.deployment.taskRegistry}`,
    );
  });

  it("does not trust a wallet that signs differently each time, or only once", async () => {
    const declining = (message: string, count: number) => {
      if (count > 1) throw new Error("declined");
      return message;
    };
    for (const change of [(message: string, count: number) => `${message}${count}`, declining])
      equal((await signIn((await aPlace(change)).place)).isRecoverable, false);
  });

  it("finds the newest key after a rotation, and the one before", async () => {
    const { place, fund } = await aPlace();
    const { key: first } = await signIn(place);
    equal(
      (await rotateKey(place, first)).isRecoverable,
      false,
      "no sign-in could find a key after an unused one",
    );
    await fund(first);
    const { key: second } = await rotateKey(place, first);
    const old = createMarket({
      network: chain.network,
      wallet: walletClientOf(chain.network, first.account),
    });
    equal((await moveBalance(old, addressOf(second))).amount, 5_000_000n);
    deepEqual(await moveBalance(old, addressOf(second)), { amount: 0n, coin: 0n, kept: 0n });
    const { key, former } = await signIn(place);
    deepEqual([key, ...former].map(addressOf), [second, first].map(addressOf));
    equal((await old.funds(addressOf(second))).free, 5_000_000n);
  });
});
