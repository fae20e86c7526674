import { DekuperError, type Deployment } from "@dekuper/protocol";
import { type Address, hashMessage } from "viem";
import { createSiweMessage } from "viem/siwe";
import type { Market } from "../chain/market.ts";
import type { MarketWallet } from "../chain/network-client.ts";
import { newSpendingKey, type SpendingKey } from "../model/keys.ts";
import { legacyKeyOf } from "./legacy-key.ts";
import { checkedKeyOf, isKeyOfEmptySignature, type SignatureKey } from "./signature-key.ts";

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
  /**
   * True if others can compute these keys, because an earlier release derived them from a contract wallet's signatures. Add no
   * money and order nothing: call `rotateKey`, save the new key's file, and call `moveBalance`.
   */
  readonly isExposed?: boolean;
  /**
   * Earlier releases gave one key to all wallets that answer every message alike, as with `0x`. This is that key, if its account
   * was ever used. Anybody can compute it, and its money and runs may be a stranger's, so open it only at the user's request.
   */
  readonly sharedKey?: SpendingKey;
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
 *
 * A new key is derived only from a signature that recovers to the wallet's own address. Any other wallet gets a random key.
 * `isLegacy` opens an account of release 0.1.0 instead, and throws `KEYSTORE_INVALID` if the wallet has none.
 */
export async function signIn(
  place: SignInPlace,
  { isLegacy = false }: { readonly isLegacy?: boolean } = {},
): Promise<SignedIn> {
  if (isLegacy) return legacyAccountOf(place);
  const { used, next, ...shared } = await keysOf(place);
  const newest = used.at(-1);
  if (newest !== undefined) return { ...existingAccount(newest, used.slice(0, -1)), ...shared };
  const fresh = next === undefined ? randomKey() : await checked(place, next, 1);
  return { ...fresh, former: [], ...shared };
}

/**
 * Makes the key that takes the place of the current one. `moveBalance` then funds it. Later sign-ins find it if it
 * `isRecoverable`, which a contract wallet's key never is.
 */
export async function rotateKey(place: SignInPlace, current: SpendingKey): Promise<Omit<SignedIn, "former">> {
  const { used, next } = await keysOf(place);
  // A sign-in ends at the first key that was never used, so it would not find one after that.
  if (next === undefined || next.account.address === current.account.address) return randomKey();
  return used.length > 0 ? { key: next, isRecoverable: true } : checked(place, next, 1);
}

const randomKey = (): Omit<SignedIn, "former"> => ({ key: newSpendingKey(), isRecoverable: false });

function existingAccount({ key, isExposed }: SignatureKey, former: readonly SignatureKey[]): SignedIn {
  return { key, former: former.map((one) => one.key), isRecoverable: true, ...(isExposed && { isExposed }) };
}

async function legacyAccountOf(place: SignInPlace): Promise<SignedIn> {
  const derived = await legacyKeyOf(place.wallet, place.market.network.deployment);
  if (!(await isUsed(place, derived.key.account.address)))
    throw new DekuperError("KEYSTORE_INVALID", "This wallet's signature opens no account of Dekuper 0.1.0.", {
      hint: "Open the account's key file, or sign in without that option for a new account.",
    });
  return isKeyOfEmptySignature(derived.key)
    ? { ...randomKey(), former: [], sharedKey: derived.key }
    : existingAccount(derived, []);
}

interface WalletKeys extends Pick<SignedIn, "sharedKey"> {
  /** Oldest first. */
  readonly used: readonly SignatureKey[];
  /** The first unused key, unless others could compute it. */
  readonly next?: SpendingKey;
}

async function keysOf(place: SignInPlace): Promise<WalletKeys> {
  const used: SignatureKey[] = [];
  for (;;) {
    const { key, isExposed } = await derive(place, used.length + 1);
    const { address } = key.account;
    if (!(await isUsed(place, address))) return isExposed ? { used } : { used, next: key };
    // An answer that does not depend on the message does not identify the wallet either.
    const others = used.filter((one) => one.key.account.address !== address);
    if (isKeyOfEmptySignature(key) || others.length < used.length) return { used: others, sharedKey: key };
    used.push({ key, isExposed });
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
  return { key, isRecoverable: again?.key.account.address === key.account.address };
}

async function derive({ market, wallet, origin }: SignInPlace, number: number): Promise<SignatureKey> {
  const message = signInMessage(market.network.deployment, wallet.account.address, origin, number);
  return checkedKeyOf(await wallet.signMessage({ message }), hashMessage(message), wallet.account.address);
}
