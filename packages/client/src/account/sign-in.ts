import type { Deployment } from "@dekuper/protocol";
import type { Address } from "viem";
import { createSiweMessage } from "viem/siwe";
import type { Market } from "../chain/market.ts";
import type { MarketWallet } from "../chain/network-client.ts";
import { keyOfSignature, newSpendingKey, type SpendingKey } from "./keys.ts";

/** A wallet at a site. */
export interface SignInPlace {
  readonly market: Pick<Market, "network" | "funds" | "publicClient">;
  readonly wallet: MarketWallet;
  /** The page's origin, such as `https://app.example.org`. Wallets warn if another site asks for the same signature. */
  readonly origin: string;
}

/** The keys that a wallet gives at a site. */
export interface SignedIn {
  readonly key: SpendingKey;
  /** The keys that it has replaced, oldest first. */
  readonly former: readonly SpendingKey[];
  /** False if the wallet has not shown that it gives the same key again. Then take no money before the key's file is saved. */
  readonly isRecoverable: boolean;
}

/** The message never changes, because its signature is the key's secret. So its time and nonce are fixed. */
const ISSUED_AT = new Date("2026-01-01T00:00:00Z");

/** Returns the message (ERC-4361) whose signature gives a wallet's key with this number, from 1. */
export function signInMessage(
  deployment: Deployment,
  owner: Address,
  origin: string,
  number: number,
): string {
  return createSiweMessage({
    domain: new URL(origin).host,
    address: owner,
    statement: `Open key ${number} of your Dekuper balance. Whoever has this signature can spend that balance.`,
    uri: origin,
    version: "1",
    chainId: deployment.chainId,
    nonce: `dekuperkey${number}`,
    issuedAt: ISSUED_AT,
    resources: [`eip155:${deployment.chainId}:${deployment.taskRegistry}`],
  });
}

/**
 * Derives a wallet's newest spending key at a site. The wallet signs for each key that was used, and once more. For a new
 * account it signs twice, because some wallets sign differently each time.
 */
export async function signIn(place: SignInPlace): Promise<SignedIn> {
  const { used, unused } = await keysOf(place);
  const key = used.at(-1);
  if (key !== undefined) return { key, former: used.slice(0, -1), isRecoverable: true };
  return { ...(await checked(place, unused, 1)), former: [] };
}

/** Derives the key that takes the place of the current one. `moveBalance` then funds it, and later sign-ins find it. */
export async function rotateKey(place: SignInPlace, current: SpendingKey): Promise<Omit<SignedIn, "former">> {
  const { used, unused } = await keysOf(place);
  // A sign-in ends at the first key that was never used, so it would not find one after that.
  if (unused.account.address === current.account.address)
    return { key: newSpendingKey(), isRecoverable: false };
  return used.length > 0 ? { key: unused, isRecoverable: true } : checked(place, unused, 1);
}

async function keysOf(place: SignInPlace): Promise<{ used: SpendingKey[]; unused: SpendingKey }> {
  const used: SpendingKey[] = [];
  for (;;) {
    const key = await derive(place, used.length + 1);
    if (!(await isUsed(place, key.account.address))) return { used, unused: key };
    used.push(key);
  }
}

/** Tells whether an account has money, or has ever sent a transaction. */
export async function isUsed({ market }: Pick<SignInPlace, "market">, address: Address): Promise<boolean> {
  const { free, coin, tokens } = await market.funds(address);
  return free + coin + tokens > 0n || (await market.publicClient.getTransactionCount({ address })) > 0;
}

/** Asks for the same signature again. If its owner declines, the key may still be the wallet's, but nobody knows. */
async function checked(
  place: SignInPlace,
  key: SpendingKey,
  number: number,
): Promise<Omit<SignedIn, "former">> {
  const again = await derive(place, number).catch(() => undefined);
  return { key, isRecoverable: again?.account.address === key.account.address };
}

async function derive({ market, wallet, origin }: SignInPlace, number: number): Promise<SpendingKey> {
  const message = signInMessage(market.network.deployment, wallet.account.address, origin, number);
  return keyOfSignature(await wallet.signMessage({ message }));
}
