import { deepEqual, equal, notEqual, rejects } from "node:assert/strict";
import { after, describe, it } from "node:test";
import { createMarket, deriveSpendingKey, moveBalance, rotateKey, signIn } from "@dekuper/client";
import {
  concat,
  type Hex,
  parseEther,
  parseSignature,
  serializeCompactSignature,
  serializeSignature,
  signatureToCompactSignature,
  slice,
  toHex,
} from "viem";
import { parseSiweMessage, validateSiweMessage } from "viem/siwe";
import { isKeyInUse, markReplaced } from "../../src/account/replaced-key.ts";
import { signInMessage } from "../../src/account/sign-in.ts";
import { type MarketWallet, walletClientOf } from "../../src/chain/network-client.ts";
import { newSpendingKey, type SpendingKey } from "../../src/model/keys.ts";
import { startTestChain } from "../chain.ts";
import { releasedKeyOf } from "../released-key.ts";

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

type Sign = (signer: MarketWallet) => Promise<Hex>;

/** A wallet that gives `answer` for each request. `releasedKey` is the numbered key that release 0.3.0 made of that. */
async function answering(answer: (sign: Sign, own: MarketWallet) => Promise<Hex>) {
  const { place, address, fund } = await aPlace();
  const wallet: MarketWallet = {
    ...place.wallet,
    signMessage: (request) => answer((signer) => signer.signMessage(request), place.wallet),
    signTypedData: (request) => answer((signer) => signer.signTypedData(request), place.wallet),
  };
  const releasedKey = async (number: number): Promise<SpendingKey> =>
    releasedKeyOf(
      await wallet.signMessage({ message: signInMessage(deployment, address, place.origin, number) }),
    );
  return { place: { ...place, wallet }, address, fund, releasedKey };
}

const CURVE_ORDER = 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n;
const { deployment } = chain.network;
const coSigner = walletClientOf(chain.network, newSpendingKey().account);

describe("a sign-in", () => {
  const encodings: Record<string, (signature: Hex) => Hex> = {
    "v as 27 or 28": (signature) => signature,
    "v as 0 or 1": (signature) =>
      concat([slice(signature, 0, 64), signature.endsWith("1b") ? "0x00" : "0x01"]),
    "v with a chain id": (signature) =>
      concat([slice(signature, 0, 64), signature.endsWith("1b") ? "0x25" : "0x26"]),
    "the compact form": (signature) =>
      serializeCompactSignature(signatureToCompactSignature(parseSignature(signature))),
  };
  for (const [name, encode] of Object.entries(encodings))
    it(`derives the released key from signatures with ${name}, for both recovery bits`, async () => {
      const bits = new Set<string>();
      while (bits.size < 2) {
        const { place, releasedKey } = await answering(async (sign, own) => {
          const signature = await sign(own);
          bits.add(signature.slice(-2));
          return encode(signature);
        });
        const { key, ...rest } = await signIn(place);
        equal(addressOf(key), addressOf(await releasedKey(1)));
        deepEqual(rest, { former: [], isRecoverable: true });
      }
    });

  it("derives the key of an EIP-7702 account, although that has code", async () => {
    const { place, address, releasedKey } = await answering((sign, own) => sign(own));
    await chain.control.setCode({ address, bytecode: concat(["0xef0100", deployment.token]) });
    equal(addressOf((await signIn(place)).key), addressOf(await releasedKey(1)));
  });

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
    // (r, n - s) is a second valid signature of the same message.
    let count = 0;
    const varying = await answering(async (sign, own) => {
      const { r, s, yParity } = parseSignature(await sign(own));
      if (++count === 1) return serializeSignature({ r, s, yParity });
      return serializeSignature({ r, s: toHex(CURVE_ORDER - BigInt(s)), yParity: 1 - yParity });
    });
    for (const { place } of [varying, await aPlace(declining)])
      equal((await signIn(place)).isRecoverable, false);
    equal(count, 2);
  });

  it("asks a returning user for one signature, and passes a replaced key even if a thief refills it", async () => {
    const { place, signed, fund } = await aPlace();
    const { market } = place;
    const returning = async () => {
      signed.length = 0;
      const { key } = await signIn({ ...place, isNewest: (one) => isKeyInUse(market, one) });
      return [addressOf(key), signed.length];
    };
    const { key: first } = await signIn(place);
    await fund(first);
    deepEqual(await returning(), [addressOf(first), 1]);

    const { key: second } = await rotateKey(place, first);
    const { network } = chain;
    await moveBalance(
      createMarket({ network, wallet: walletClientOf(network, first.account) }),
      addressOf(second),
    );
    // An earlier release set no mark, and a run may refund the old key later.
    await market.deposit(1_000_000n, { to: addressOf(first) });
    deepEqual(await returning(), [addressOf(second), 2]);

    await markReplaced(market, first);
    await market.deposit(1_000_000n, { to: addressOf(first), coin: parseEther("0.1") });
    deepEqual(await returning(), [addressOf(second), 2]);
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

describe("a contract wallet", () => {
  const answers: Record<string, (sign: Sign) => Promise<Hex>> = {
    nothing: async () => "0x",
    zeros: async () => `0x${"00".repeat(65)}`,
    "a co-signer's signature": (sign) => sign(coSigner),
    "several signatures": async (sign) => concat([await sign(coSigner), await sign(coSigner)]),
  };
  for (const [name, answer] of Object.entries(answers))
    it(`gets only random keys if it answers with ${name}`, async () => {
      const { place, releasedKey } = await answering(answer);
      const made = [await signIn(place), await signIn(place), await rotateKey(place, newSpendingKey())];
      deepEqual(
        made.map(({ isRecoverable }) => isRecoverable),
        [false, false, false],
      );
      equal(new Set([await releasedKey(1), ...made.map(({ key }) => key)].map(addressOf)).size, 4);
      await rejects(deriveSpendingKey(place.wallet, deployment), { code: "KEYSTORE_INVALID" });
    });

  it("opens the keys that an earlier release derived as exposed, and rotates to a random one", async () => {
    const { place, fund, releasedKey } = await answering((sign) => sign(coSigner));
    const old = [await releasedKey(1), await releasedKey(2)];
    for (const key of old) await fund(key);
    const { key, former, isExposed } = await signIn(place);
    deepEqual([[...former, key].map(addressOf), isExposed], [old.map(addressOf), true]);
    const next = await rotateKey(place, key);
    equal(next.isRecoverable, false);
    notEqual(addressOf(next.key), addressOf(await releasedKey(3)));
  });

  it("opens its account of release 0.1.0 as exposed, but makes none", async () => {
    let signature: Hex = "0x";
    const { place, fund } = await answering(async (sign) => (signature = await sign(coSigner)));
    await rejects(signIn(place, { isLegacy: true }), { code: "KEYSTORE_INVALID" });
    const old = releasedKeyOf(signature);
    await fund(old);
    const { key, isExposed } = await signIn(place, { isLegacy: true });
    deepEqual([addressOf(key), isExposed], [addressOf(old), true]);
    equal(addressOf(await deriveSpendingKey(place.wallet, deployment)), addressOf(old));
  });

  for (const constant of ["0x", "0x01"] as const)
    it(`that always answers ${constant} is not given the account that a stranger has funded`, async () => {
      const shared = releasedKeyOf(constant);
      await (await aPlace()).fund(shared);
      const { place } = await answering(async () => constant);
      const { key, former, sharedKey } = await signIn(place);
      notEqual(addressOf(key), addressOf(shared));
      deepEqual([former, sharedKey && addressOf(sharedKey)], [[], addressOf(shared)]);
      notEqual(addressOf((await rotateKey(place, shared)).key), addressOf(shared));
    });
});
