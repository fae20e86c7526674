/**
 * Allowances are sub-accounts: keys with a balance of their own, for CI or for the controller of a managed run. A holder
 * can spend only that balance. The parent derives every allowance's key from its own, so it can stop the holder's runs and
 * take the money back without the holder's help. The names are stored encrypted on the chain, so no local state is needed
 * to find them.
 */

import { ADVISED_ORDERS, DekuperError, formatAmount, MAX_ALLOWANCE_DEPTH } from "@dekuper/protocol";
import type { Address } from "viem";
import { gasShortageError } from "../chain/giver.ts";
import type { LogStore } from "../chain/log-cache.ts";
import { AS_STEP, type PaymentAttempt, type PaymentOptions, type SentPayment } from "../chain/payments.ts";
import { senderOf } from "../chain/send.ts";
import type { SpendingKey } from "../model/keys.ts";
import { addressOf, type Signer, transferToAccount } from "../transport/signer.ts";
import {
  ALLOWANCE_NAME,
  type Allowance,
  controllerOrdersOf,
  isManagedName,
  withDataKeys,
  withDescendants,
} from "./allowance.ts";
import { type CloseOptions, Closing, type ClosingResult } from "./allowance-closing.ts";
import { defaultGasOf } from "./allowance-gas.ts";
import { deriveRootSecret, idOfRoot } from "./allowance-keys.ts";
import type { Ledger, Parent } from "./allowance-ledger.ts";
import { ledgersOf } from "./allowance-ledgers.ts";
import { AllowanceReader } from "./allowance-reader.ts";
import { isSupplied, type Refill, refillAllowances } from "./allowance-refills.ts";
import { vouchFor } from "./older-contracts/token-allowances.ts";

/** What an account needs to act on behalf of its allowances. */
export interface AllowanceAccess {
  /** Creates a market client and peer connections that sign with the given key. */
  signerOf(key: SpendingKey): Signer;
  /** Cache for settled allowances, which can no longer change, and for the count of reimbursed orders. */
  readonly store?: LogStore | undefined;
}

interface ParentAccount extends AllowanceAccess {
  /** One signer for each of the account's keys, starting with the current key. */
  readonly signers: readonly [Signer, ...Signer[]];
  check(): Promise<void>;
  /** Waits until no other local process is moving the account's money. Returns a function that releases the lock. */
  lock(): Promise<() => void>;
}

export interface GiveOptions {
  /** Treats the amount as a total that includes past spending, and adds only the difference. A repeated call never pays twice. */
  readonly isTotal?: boolean | undefined;
  /** @internal The gas that the allowance must hold afterwards, in wei, in place of the default share. */
  readonly coin?: bigint | undefined;
}

/** An allowance after `give`. */
export interface GivenAllowance extends Allowance, Pick<SentPayment, "wasAlreadyPaid"> {
  /** @internal Its gas, in wei. */
  readonly coin: bigint;
}

/** The result of closing an allowance. */
export interface ClosedAllowance extends Pick<Allowance, "name" | "address">, ClosingResult {}

/** Lists, funds and closes an account's allowances, using only the account's key and the chain. */
export class Allowances {
  readonly #parent: ParentAccount;
  readonly #signers = new Map<Address, Signer>();
  #reader: AllowanceReader | undefined;
  #found = new Map<Address, Allowance>();

  /** @internal */
  constructor(parent: ParentAccount) {
    this.#parent = parent;
  }

  /** Returns all allowances, including closed ones and those of former keys. Each key's allowances are listed oldest first. */
  async list(): Promise<Allowance[]> {
    await this.#parent.check();
    const known = this.#ownKeys();
    const [inherited, own] = await Promise.all([
      this.#forgottenKeys().then((keys) => this.#read(keys)),
      this.#read(known),
    ]);
    const all = withDataKeys([...inherited, ...own]);
    this.#found = new Map(withDescendants(all).map((one) => [one.address, one]));
    return all;
  }

  /**
   * Moves `amount` (in token base units) and some coin for gas from the account to the open allowance with this name. If
   * there is none, creates one with a new key. After an error or a crash, the same call on the same machine completes the
   * gift, and never pays it twice.
   *
   * @example
   * const { key } = await dekuper.allowances.give("ci", 200_000_000n);
   * await writeFile("ci.key", writeKeyFile(key), { mode: 0o600 });
   */
  async give(name: string, amount: bigint, options: GiveOptions = {}): Promise<GivenAllowance> {
    if (!ALLOWANCE_NAME.test(name))
      throw new DekuperError("USAGE", `${JSON.stringify(name)} cannot be the name of an allowance.`, {
        hint: "Take up to 32 small letters, digits, dots, hyphens and underscores. Begin with a letter or a digit.",
      });
    if (amount < 0n) throw new DekuperError("USAGE", "An amount cannot be negative.");
    const [{ market }] = this.#parent.signers;
    await this.#parent.check();
    await market.requireRevision(2, "have allowances");
    // A failed launch takes a managed run's money back, so its next launch has to pay again.
    if (isManagedName(name)) return this.#give(name, amount, options, AS_STEP);
    return market.payments.make({ kind: "gift", to: name, amount }, (attempt) =>
      this.#give(name, amount, options, attempt),
    );
  }

  /**
   * Sends gas to the allowances that have money and are low on it, and returns what each has got. It replaces only what their
   * orders have used, so it is safe to call unattended. `give(name, 0n)` fills one up, whatever became of its gas.
   */
  async refill(): Promise<Refill[]> {
    const { signers, store } = this.#parent;
    const allowances = await this.list();
    if (store === undefined || !allowances.some(isSupplied)) return [];
    const release = await this.#parent.lock();
    try {
      return await refillAllowances(signers[0], allowances, store);
    } finally {
      release();
    }
  }

  /**
   * Permanently closes the allowance with this name or address, stops its runs, and takes back its tokens and coin.
   * Allowances that its holder created, such as those of managed runs, are closed too. Safe to repeat: another call also
   * collects any money that has been refunded to the closed allowance since. Billing ends even if the token refuses the
   * refund: see `refundProblem`.
   */
  async close(name: string, options: CloseOptions = {}): Promise<ClosedAllowance> {
    const called = (await this.list()).filter(
      (one) => one.name === name || one.address.toLowerCase() === name.toLowerCase(),
    );
    const newest = called.at(-1);
    if (newest === undefined)
      throw new DekuperError("NOT_FOUND", `You have no allowance called ${name}.`, {
        hint: "`dekuper allowance list` shows them.",
      });
    const due = called.filter((other) => !other.isSettled || other === newest).reverse();
    return { name: newest.name, address: newest.address, ...(await this.#close(due, options)) };
  }

  /**
   * Stores the account's root secrets on the chain, encrypted, so that its replacement key `next` can find the existing
   * allowances on its own. Sends nothing if there are no allowances, or if the secrets are already stored.
   */
  async handOver(next: SpendingKey): Promise<void> {
    const { signers } = this.#parent;
    const { market } = signers[0];
    // The key with the most gas pays: a thief may have emptied the old key, and the new one may be unfunded.
    const payers = await Promise.all(
      [...signers, this.#signerOf(next)].map(async (one) => ({
        one,
        ...(await market.funds(addressOf(one))),
      })),
    );
    const { one: payer } = payers.reduce((most, other) => (other.coin > most.coin ? other : most));
    const formerKeys = parentsExcept(
      [...(await this.#forgottenKeys()), ...this.#ownKeys()],
      [this.#asParent(next)],
    );
    for (const ledger of ledgersOf(payer.market))
      for (const former of formerKeys) {
        if ((await ledger.count([former])).includes(0)) continue;
        for (;;) {
          const noted = await ledger.formerKeysOf(next);
          if (parentsExcept([former], noted).length === 0) break;
          await ledger.addFormerKey(next, noted.length, former).catch(async (error: unknown) => {
            if ((await ledger.formerKeysOf(next)).length <= noted.length) throw error;
          });
        }
      }
  }

  /** @internal Returns the first of these allowances that was funded for a managed run, but has no controller and no run. */
  async findUnlaunched(allowances: readonly Allowance[]): Promise<Allowance | undefined> {
    for (const one of allowances) {
      if (!isManagedName(one.name) || one.isClosed || one.left === 0n || one.runs.length > 0) continue;
      const orders = await Promise.all(
        this.#parent.signers.map((signer) => controllerOrdersOf(signer, [one])),
      );
      if (!orders.flat().some(({ state }) => state === "running")) return one;
    }
    return undefined;
  }

  /** @internal If `address` is a nested allowance, returns the signer of the allowance whose holder created it. */
  signerAbove(address: Address): Signer | undefined {
    const above = [...this.#found.values()].find(({ children }) =>
      children?.some((one) => one.address === address),
    );
    return above && this.#signerOf(above.key);
  }

  /** @internal Returns the signer of an allowance that an earlier `list` or `give` call found. */
  signerAt(address: Address): Signer | undefined {
    const found = this.#found.get(address);
    return found && { ...this.#signerOf(found.key), key: found.key };
  }

  /** @internal Closes the connections of all signers. */
  async stop(): Promise<void> {
    const signers = [...this.#signers.values()];
    this.#signers.clear();
    await Promise.all(signers.map(({ links }) => links.stop()));
  }

  async #give(
    name: string,
    amount: bigint,
    { isTotal = false, coin }: GiveOptions,
    { earlier, onSigned }: PaymentOptions & Partial<Pick<PaymentAttempt, "earlier">>,
  ): Promise<GivenAllowance> {
    const [current] = this.#parent.signers;
    const release = await this.#parent.lock();
    try {
      await current.market.untilPendingMined?.();
      const all = await this.list();
      const before = openOneOf(all, name);
      const withGas = async (one: Allowance): Promise<GivenAllowance> => ({
        ...one,
        coin: (await current.market.funds(one.address)).coin,
      });
      if (earlier && before) return { ...(await withGas(before)), wasAlreadyPaid: true };
      onSigned?.(); // what an earlier attempt has paid came back when the allowance was closed
      const has = isTotal && before !== undefined ? before.left + before.spent : 0n;
      const missing = amount > has ? amount - has : 0n;
      const gas = await this.#requireFunds(missing, before, all, coin);
      const { key, address, ledger = "registry" } = before ?? (await this.#create(name));
      if (ledger === "token") await vouchFor(current, key);
      await transferToAccount(current.market, address, missing, gas, { onSigned });
      const after = (await this.list()).find((one) => one.address === address) as Allowance;
      if (!after.isClosed) return await withGas(after);
      await this.#close([after], {});
      onSigned?.();
      throw new DekuperError("WRONG_STATE", `The allowance ${name} was closed meanwhile.`, {
        hint: "The money has come back. Giving it again makes a new key.",
      });
    } finally {
      release();
    }
  }

  /** Throws unless the account can afford the transfer. Returns the gas to send, in wei. */
  async #requireFunds(
    amount: bigint,
    before: Allowance | undefined,
    all: readonly Allowance[],
    wanted?: bigint,
  ): Promise<bigint> {
    const [current] = this.#parent.signers;
    const { market } = current;
    const [own, theirs, advised, least, token] = await Promise.all([
      market.funds(addressOf(current)),
      before && market.funds(before.address),
      market.coinFor(ADVISED_ORDERS),
      market.coinFor(1),
      market.token(),
    ]);
    const has = own.free + own.tokens;
    if (has < amount)
      throw new DekuperError(
        "INSUFFICIENT_FUNDS",
        `Your balance is ${formatAmount(has, token)}, but the allowance is to get ${formatAmount(amount, token)}.`,
        { details: { account: own.address, has, needs: amount } },
      );
    const held = theirs?.coin ?? 0n;
    const lacks = (needs: bigint): Promise<DekuperError> =>
      gasShortageError(senderOf(market), "supply the allowance with gas", {
        account: own.address,
        has: own.coin,
        needs,
      });
    if (wanted === undefined) {
      const money = (before?.left ?? 0n) + amount;
      const siblings = all.filter((one) => one !== before && isSupplied(one)).length;
      const gas = defaultGasOf({ parent: own.coin, held, advised, money, siblings });
      if (held + gas < least) throw await lacks(2n * least);
      return gas;
    }
    if (held >= wanted) return 0n;
    if (own.coin < wanted - held + least) throw await lacks(wanted - held + least);
    return wanted - held;
  }

  /** Creates an allowance. Loops because another machine may take the next position first, possibly with the same name. */
  async #create(name: string): Promise<Allowance> {
    const [{ key, market }] = this.#parent.signers;
    const [parent, ledger] = [this.#asParent(key), ledgersOf(market).at(-1) as Ledger];
    const count = async (): Promise<number> => (await ledger.count([parent]))[0] ?? 0;
    for (;;) {
      const position = await count();
      const open = (await this.#read([parent], 1)).findLast((one) => one.name === name && !one.isClosed);
      if (open !== undefined) return open;
      await ledger.add({ parent, position }, name).catch(async (error: unknown) => {
        if ((await count()) <= position) throw error;
      });
    }
  }

  #close(targets: readonly Allowance[], options: CloseOptions): Promise<ClosingResult> {
    const signerOf = (key: SpendingKey): Signer => this.#signerOf(key);
    const childrenOf = (keys: readonly SpendingKey[], depth: number): Promise<Allowance[]> =>
      this.#read(
        keys.map((key) => this.#asParent(key)),
        depth,
      );
    return new Closing({ signers: this.#parent.signers, signerOf, childrenOf }, targets, options).run();
  }

  #read(parents: readonly Parent[], depth = MAX_ALLOWANCE_DEPTH): Promise<Allowance[]> {
    const [{ key, market }] = this.#parent.signers;
    this.#reader ??= new AllowanceReader(market, this.#asParent(key).root, this.#parent.store);
    return this.#reader.read(parents, depth);
  }

  /** Returns the keys that this machine has, oldest first. */
  #ownKeys(): Parent[] {
    return this.#parent.signers.map(({ key }) => this.#asParent(key)).reverse();
  }

  /** Returns the former keys that this machine knows only through `handOver`. */
  async #forgottenKeys(): Promise<Parent[]> {
    const { signers } = this.#parent;
    const lists = ledgersOf(signers[0].market).flatMap((ledger) =>
      signers.map(({ key }) => ledger.formerKeysOf(key)),
    );
    return parentsExcept((await Promise.all(lists)).flat(), this.#ownKeys());
  }

  #asParent(key: SpendingKey): Parent {
    const { deployment } = this.#parent.signers[0].market.network;
    return { root: deriveRootSecret(key, deployment), address: key.account.address };
  }

  #signerOf(key: SpendingKey): Signer {
    const signer = this.#signers.get(key.account.address) ?? this.#parent.signerOf(key);
    this.#signers.set(key.account.address, signer);
    return signer;
  }
}

function openOneOf(allowances: readonly Allowance[], name: string): Allowance | undefined {
  const open = allowances.filter((one) => one.name === name && !one.isClosed);
  if (!open.some(({ isOfFormerKey }) => isOfFormerKey)) return open.at(-1);
  throw new DekuperError("NOT_ALLOWED", `A key that you have replaced gave the allowance ${name}.`, {
    hint: `Whoever has that key has this one too. Run \`dekuper allowance close ${name}\`, and give it again.`,
  });
}

/** Returns the distinct parents that are not in `others`. Of duplicates, the last is kept. */
function parentsExcept(parents: readonly Parent[], others: readonly Parent[]): Parent[] {
  const unique = new Map(parents.map((parent) => [idOfRoot(parent.root), parent]));
  for (const { root } of others) unique.delete(idOfRoot(root));
  return [...unique.values()];
}
