/**
 * Derives spending keys from a wallet's signatures, so that users can recover their account without a key file. Key number
 * n comes from the signature of a fixed message that names the website, the market and n. Rotating a key moves on to the
 * next number, and signing in finds the last number that has been used on the chain. A contract wallet's signatures are
 * not secret, so such a wallet gets a random key instead.
 */

import { DekuperError, type Deployment } from "@dekuper/protocol";
import { type Address, type Hex, hashMessage } from "viem";
import { createSiweMessage } from "viem/siwe";
import type { Market } from "../chain/market.ts";
import type { MarketWallet } from "../chain/network-client.ts";
import { newSpendingKey, type SpendingKey } from "../model/keys.ts";
import { legacyKeyOf } from "./older-formats/typed-data-key.ts";
import { deriveSignatureKey, isKeyOfEmptySignature, type SignatureKey } from "./signature-key.ts";

/** The wallet that signs in, and the market and website that it signs in to. */
export interface SignInContext {
  readonly market: Pick<Market, "network" | "funds" | "publicClient">;
  readonly wallet: MarketWallet;
  /** The page's origin, such as `https://app.example.org`. Wallets warn if another site asks for the same signature. */
  readonly origin: string;
  /** @internal Recognizes the newest key, which spares the user the signature for the next one. */
  readonly isNewest?: ((key: SpendingKey) => Promise<boolean>) | undefined;
  /** @internal Wraps each request for a signature, so that a page can explain it first. */
  readonly requestSignature?:
    | ((purpose: SignaturePurpose, sign: () => Promise<Hex>) => Promise<Hex>)
    | undefined;
}

/** The key that a signature is for, and whether the wallet has just signed the same message. */
export interface SignaturePurpose {
  readonly number: number;
  readonly isRepeat: boolean;
}

/** The keys that a wallet has on one website. */
export interface SignInResult {
  readonly key: SpendingKey;
  /** The keys that `key` has replaced, oldest first. */
  readonly former: readonly SpendingKey[];
  /** False if the wallet is not known to reproduce this key. In that case, accept no deposit until the key file is saved. */
  readonly isRecoverable: boolean;
  /**
   * True if others can compute these keys, because an earlier release derived them from a contract wallet's signatures. Do
   * not deposit or order with them. Instead call `rotateKey`, save the new key file, and call `moveBalance`.
   */
  readonly isExposed?: boolean;
  /**
   * The key that earlier releases gave to all wallets that return a constant signature, such as `0x`. Set only if its
   * account was ever used. Anybody can compute it, and its money and runs may be a stranger's, so open it only at the
   * user's request.
   */
  readonly sharedKey?: SpendingKey;
}

/** The key is derived from the message's signature, so the message must never change. Its time and nonce are fixed. */
const ISSUED_AT = new Date("2026-01-01T00:00:00Z");

/** Returns the sign-in message (ERC-4361) whose signature yields the wallet's key with this number. Numbers start at 1. */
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
 * Derives a wallet's newest spending key for a website. The wallet is asked for one signature per used key, plus one. For
 * a new account it signs the same message twice, to detect wallets that sign differently each time.
 *
 * A new key is derived only from a signature that recovers to the wallet's own address. Any other wallet gets a random
 * key. `isLegacy` opens an account of release 0.1.0 instead, and throws `KEYSTORE_INVALID` if the wallet has none.
 */
export async function signIn(
  place: SignInContext,
  { isLegacy = false }: { readonly isLegacy?: boolean } = {},
): Promise<SignInResult> {
  if (isLegacy) return legacyAccountOf(place);
  const { used, next, ...shared } = await findWalletKeys(place, place.isNewest);
  const newest = used.at(-1);
  if (newest !== undefined) return { ...existingAccount(newest, used.slice(0, -1)), ...shared };
  const fresh = next === undefined ? randomKey() : await checkRecoverable(place, next, 1);
  return { ...fresh, former: [], ...shared };
}

/**
 * Creates the key that replaces the current one. Fund it with `moveBalance`. Later sign-ins find the new key if
 * `isRecoverable` is true, which is never the case for a contract wallet.
 */
export async function rotateKey(
  place: SignInContext,
  current: SpendingKey,
): Promise<Omit<SignInResult, "former">> {
  const { used, next } = await findWalletKeys(place);
  // Sign-in stops searching at the first unused key, so it would never find a key derived after that one.
  if (next === undefined || next.account.address === current.account.address) return randomKey();
  return used.length > 0 ? { key: next, isRecoverable: true } : checkRecoverable(place, next, 1);
}

const randomKey = (): Omit<SignInResult, "former"> => ({ key: newSpendingKey(), isRecoverable: false });

function existingAccount({ key, isExposed }: SignatureKey, former: readonly SignatureKey[]): SignInResult {
  return { key, former: former.map((one) => one.key), isRecoverable: true, ...(isExposed && { isExposed }) };
}

async function legacyAccountOf(place: SignInContext): Promise<SignInResult> {
  const derived = await legacyKeyOf(place.wallet, place.market.network.deployment);
  if (!(await isAccountUsed(place, derived.key.account.address)))
    throw new DekuperError("KEYSTORE_INVALID", "This wallet's signature opens no account of Dekuper 0.1.0.", {
      hint: "Open the account's key file, or sign in without that option for a new account.",
    });
  return isKeyOfEmptySignature(derived.key)
    ? { ...randomKey(), former: [], sharedKey: derived.key }
    : existingAccount(derived, []);
}

interface WalletKeys extends Pick<SignInResult, "sharedKey"> {
  /** The keys whose accounts have been used, oldest first. */
  readonly used: readonly SignatureKey[];
  /** The first unused key, unless others could compute it. */
  readonly next?: SpendingKey;
}

async function findWalletKeys(
  place: SignInContext,
  isNewest?: SignInContext["isNewest"],
): Promise<WalletKeys> {
  const used: SignatureKey[] = [];
  for (;;) {
    const { key, isExposed } = await deriveNumberedKey(place, { number: used.length + 1, isRepeat: false });
    const { address } = key.account;
    if (!(await isAccountUsed(place, address))) return isExposed ? { used } : { used, next: key };
    // A signature that is the same for every message does not identify the wallet either.
    const others = used.filter((one) => one.key.account.address !== address);
    if (isKeyOfEmptySignature(key) || others.length < used.length) return { used: others, sharedKey: key };
    used.push({ key, isExposed });
    if (!isExposed && (await isNewest?.(key))) return { used };
  }
}

/** Tells whether an account has money, or has ever sent a transaction. */
export async function isAccountUsed(
  { market }: Pick<SignInContext, "market">,
  address: Address,
): Promise<boolean> {
  const { free, coin, tokens } = await market.funds(address);
  return free + coin + tokens > 0n || (await market.publicClient.getTransactionCount({ address })) > 0;
}

/** Requests the same signature again, to see if it yields the same key. If the user declines, assume that it does not. */
async function checkRecoverable(
  place: SignInContext,
  key: SpendingKey,
  number: number,
): Promise<Omit<SignInResult, "former">> {
  const again = await deriveNumberedKey(place, { number, isRepeat: true }).catch(() => undefined);
  return { key, isRecoverable: again?.key.account.address === key.account.address };
}

async function deriveNumberedKey(
  { market, wallet, origin, requestSignature = (_, sign) => sign() }: SignInContext,
  purpose: SignaturePurpose,
): Promise<SignatureKey> {
  const message = signInMessage(market.network.deployment, wallet.account.address, origin, purpose.number);
  return deriveSignatureKey(
    await requestSignature(purpose, () => wallet.signMessage({ message })),
    hashMessage(message),
    wallet.account.address,
  );
}
