/**
 * Allowances are sub-accounts: keys with a balance of their own, for CI or for the controller of a managed run. A holder
 * can spend only that balance. The parent derives every allowance's key from its own, so it can stop the holder's runs and
 * take the money back without the holder's help. The names are stored encrypted on the chain, so no local state is needed
 * to find them.
 */

import { DekuperError, formatAmount, inParallel } from "@dekuper/protocol";
import { ADVISED_ORDERS, endedBecause, formatCoin, formatCoinNeeded } from "@dekuper/protocol/internal";
import { type Address, bytesToHex } from "viem";
import type { LogStore } from "../chain/log-cache.ts";
import { isOver, lockedForRuns } from "../chain/runs.ts";
import { stopRun } from "../lease/order/stop.ts";
import type { SpendingKey } from "../model/keys.ts";
import { addressOf, type Signer, transferToAccount } from "../transport/signer.ts";
import {
  decryptEntry,
  deriveRootSecret,
  encryptEntry,
  listKeyOf,
  type RootSecret,
} from "./allowance-keys.ts";
import { appendToList, readList, readListLength, vouchFor } from "./allowance-lists.ts";
import { ALLOWANCE_NAME, type Allowance, AllowanceReader } from "./allowance-reader.ts";
import { markClosed, returnAllowance } from "./allowance-return.ts";

/** A holder can order again with the money that a stop frees. Each round of stops can cost the parent gas, hence the limit. */
const MAX_CLOSING_ROUNDS = 3;
/** A holder can create allowances too. Closing each one costs the parent gas, so one call closes at most this many. */
const MAX_NESTED_ALLOWANCES = 100;
/** Kept low, because concurrent transactions of one key compete for nonces, and each gives up after ten attempts. */
const MAX_PARALLEL_STOPS = 4;

/** What an account needs to act on behalf of its allowances. */
export interface AllowanceAccess {
  /** Creates a market client and peer connections that sign with the given key. */
  signerOf(key: SpendingKey): Signer;
  /** Cache for settled allowances, which can no longer change. */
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
}

export interface CloseOptions {
  /** True to end billing immediately. The runs' latest output is lost. */
  readonly now?: boolean | undefined;
  /** @internal Who stopped the runs, as shown in their status. */
  readonly by?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The result of closing an allowance. `amount` and `locked` are in token base units, `coin` is in wei. */
export interface ClosedAllowance extends Pick<Allowance, "name" | "address"> {
  /** Number of orders that were stopped. */
  readonly stopped: number;
  /** The amount returned to the parent. */
  readonly amount: bigint;
  readonly coin: bigint;
  /** Money that providers have not settled yet, or that is tied up in new orders. Close again later to collect what remains. */
  readonly locked: bigint;
}

/** Lists, funds and closes an account's allowances, using only the account's key and the chain. */
export class Allowances {
  readonly #parent: ParentAccount;
  readonly #readers = new Map<string, AllowanceReader>();
  readonly #signers = new Map<Address, Signer>();
  #found = new Map<Address, Allowance>();

  /** @internal */
  constructor(parent: ParentAccount) {
    this.#parent = parent;
  }

  /** Returns all allowances, including closed ones and those of former keys. Each key's allowances are listed oldest first. */
  async list(): Promise<Allowance[]> {
    await this.#parent.check();
    const read = (roots: readonly RootSecret[]) =>
      Promise.all(roots.map((root) => this.#readerOf(root).read()));
    const known = this.#parent.signers.map(({ key }) => this.#rootOf(key)).reverse();
    const [inherited, own] = await Promise.all([
      this.#linkedRoots().then((roots) => read(rootsExcept(roots, known))),
      read(known),
    ]);
    const all = [...inherited, ...own].flat();
    this.#found = new Map(all.map((one) => [one.address, one]));
    return all;
  }

  /**
   * Moves `amount` (in token base units) and some coin for gas from the account to the open allowance with this name. If
   * there is none, creates one with a new key. A failure loses nothing, and repeating the call resumes it.
   *
   * @example
   * const { key } = await dekuper.allowances.give("ci", 200_000_000n);
   * await writeFile("ci.key", writeKeyFile(key), { mode: 0o600 });
   */
  async give(name: string, amount: bigint, { isTotal = false }: GiveOptions = {}): Promise<Allowance> {
    if (!ALLOWANCE_NAME.test(name))
      throw new DekuperError("USAGE", `${JSON.stringify(name)} cannot be the name of an allowance.`, {
        hint: "Take up to 32 small letters, digits, dots, hyphens and underscores. Begin with a letter or a digit.",
      });
    if (amount < 0n) throw new DekuperError("USAGE", "An amount cannot be negative.");
    const [current] = this.#parent.signers;
    await this.#parent.check();
    await current.market.requireRevision(2, "have allowances");
    const release = await this.#parent.lock();
    try {
      const before = await this.#openOne(name);
      const has = isTotal && before !== undefined ? before.left + before.spent : 0n;
      const missing = amount > has ? amount - has : 0n;
      const coin = await this.#requireFunds(missing, before?.address);
      const { key, address } = before ?? (await this.#create(name));
      await vouchFor(this.#parent.signers[0], key);
      await transferToAccount(current.market, address, missing, coin);
      const after = (await this.list()).find((one) => one.address === address) as Allowance;
      if (!after.isClosed) return after;
      await this.#closeOne(after, {});
      throw new DekuperError("WRONG_STATE", `The allowance ${name} was closed meanwhile.`, {
        hint: "The money has come back. Giving it again makes a new key.",
      });
    } finally {
      release();
    }
  }

  /**
   * Permanently closes the allowance with this name or address, stops its runs, and takes back its tokens and coin.
   * Allowances that its holder created, such as those of managed runs, are closed too. Safe to repeat: another call also
   * collects any money that has been refunded to the closed allowance since.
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
    const total = {
      name: newest.name,
      address: newest.address,
      stopped: 0,
      amount: 0n,
      coin: 0n,
      locked: 0n,
    };
    const due = called.filter((other) => !other.isSettled || other === newest).reverse();
    const most = due.length + MAX_NESTED_ALLOWANCES;
    for (const [at, one] of due.entries()) {
      if (at >= most) {
        total.locked += one.left;
        continue;
      }
      const closed = await this.#closeOne(one, options);
      total.stopped += closed.stopped;
      for (const part of ["amount", "coin", "locked"] as const) total[part] += closed[part];
      due.push(...(await this.#givenOn(one)));
    }
    return total;
  }

  /**
   * Stores the account's root secrets on the chain, encrypted, so that its replacement key `next` can find the existing
   * allowances on its own. Sends nothing if there are no allowances, or if the secrets are already stored.
   */
  async handOver(next: SpendingKey): Promise<void> {
    const { signers } = this.#parent;
    const { market } = signers[0];
    const own = this.#rootOf(next);
    const list = listKeyOf(own, "roots");
    const roots = [...(await this.#linkedRoots()), ...signers.map(({ key }) => this.#rootOf(key))];
    for (const root of rootsExcept(roots, [own])) {
      if ((await readListLength(market, listKeyOf(root, "names"))) === 0) continue;
      for (;;) {
        const noted = await this.#rootsOf(own);
        if (rootsExcept([root], noted).length === 0) break;
        // The key with the most coin pays: a thief may have emptied the old key, and the new one may be unfunded.
        const payers = await Promise.all(
          [...signers, this.#signerOf(next)].map(async (one) => ({
            one,
            ...(await market.funds(addressOf(one))),
          })),
        );
        const { one: payer } = payers.reduce((most, other) => (other.coin > most.coin ? other : most));
        const entry = encryptEntry(own, "roots", noted.length, root);
        await appendToList(payer.market, "hand the allowances over", list, noted.length, entry);
      }
    }
  }

  /** @internal Returns the signer of an allowance that an earlier `list` or `give` call found. */
  signerAt(address: Address): Signer | undefined {
    const found = this.#found.get(address);
    return found && this.#signerOf(found.key);
  }

  /** @internal Closes the connections of all signers. */
  async stop(): Promise<void> {
    const signers = [...this.#signers.values()];
    this.#signers.clear();
    await Promise.all(signers.map(({ links }) => links.stop()));
  }

  async #openOne(name: string): Promise<Allowance | undefined> {
    const open = (await this.list()).filter((one) => one.name === name && !one.isClosed);
    if (!open.some(({ isOfFormerKey }) => isOfFormerKey)) return open.at(-1);
    throw new DekuperError("NOT_ALLOWED", `A key that you have replaced gave the allowance ${name}.`, {
      hint: `Whoever has that key has this one too. Run \`dekuper allowance close ${name}\`, and give it again.`,
    });
  }

  /** Throws unless the account can afford the transfer. Returns the coin to send for gas, at most half of the account's. */
  async #requireFunds(amount: bigint, address: Address | undefined): Promise<bigint> {
    const [current] = this.#parent.signers;
    const { market } = current;
    const [own, theirs, wanted, least, token] = await Promise.all([
      market.funds(addressOf(current)),
      address && market.funds(address),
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
    const spare = own.coin / 2n;
    const coin = held >= wanted ? 0n : wanted - held < spare ? wanted - held : spare;
    if (held + coin >= least) return coin;
    throw new DekuperError(
      "INSUFFICIENT_GAS",
      `Your account has ${formatCoin(own.coin, market.network)}; it and the allowance need ${formatCoinNeeded(least, market.network)} each.`,
      { details: { account: own.address, has: own.coin, needs: 2n * least } },
    );
  }

  /** Creates an allowance. Loops because another machine may take the next position first, possibly with the same name. */
  async #create(name: string): Promise<Allowance> {
    const [{ key, market }] = this.#parent.signers;
    const reader = this.#readerOf(this.#rootOf(key));
    for (let own = await reader.read(); ; own = await reader.read()) {
      const open = own.findLast((one) => one.name === name && !one.isClosed);
      if (open !== undefined) return open;
      const entry = encryptEntry(reader.root, "names", own.length, new TextEncoder().encode(name));
      await appendToList(market, "make the allowance", reader.names, own.length, entry);
    }
  }

  async #closeOne(
    { key, address }: Allowance,
    options: CloseOptions,
  ): Promise<Omit<ClosedAllowance, "name" | "address">> {
    const { now, by = "program", signal } = options;
    const [current] = this.#parent.signers;
    const parent = addressOf(current);
    const holder = this.#signerOf(key);
    const { market } = holder;
    await markClosed(current.market, key);
    const stopped = new Set<string>();
    let amount = 0n;
    for (let round = 0; ; round++) {
      const [runs, funds] = await Promise.all([market.runs(address), market.funds(address)]);
      const running = runs.filter(({ state, taskId }) => state === "running" && !stopped.has(taskId));
      const gas = await market.coinFor(running.length + 1);
      const hasWork = funds.free + funds.tokens > 0n || !runs.every(isOver);
      if (hasWork && funds.coin < gas) await transferToAccount(current.market, address, 0n, gas - funds.coin);
      if (running.length === 0 || round === MAX_CLOSING_ROUNDS) break;
      await transferToAccount(market, parent, funds.free + funds.tokens, 0n);
      amount += funds.free + funds.tokens;
      const why = endedBecause("requested", by);
      await inParallel(running, now ? MAX_PARALLEL_STOPS : running.length, ({ leases, taskId }) => {
        stopped.add(taskId);
        const run = { leases: leases.filter(({ state }) => state === "running") };
        return stopRun({ ...holder, run, now, why, signal });
      });
    }
    const moved = await returnAllowance(holder, parent);
    const locked = moved.kept + lockedForRuns(await market.runs(address));
    return { stopped: stopped.size, amount: amount + moved.amount, coin: moved.coin, locked };
  }

  /** Returns the allowances that this allowance's holder created, and that still have money or an unfinished run. */
  async #givenOn({ key }: Allowance): Promise<Allowance[]> {
    const given = await this.#readerOf(this.#rootOf(key)).read();
    return given.filter(({ left, runs }) => left > 0n || !runs.every(isOver));
  }

  /** Returns the roots that the account's keys inherited from former keys through `handOver`. */
  async #linkedRoots(): Promise<RootSecret[]> {
    const lists = this.#parent.signers.map(({ key }) => this.#rootsOf(this.#rootOf(key)));
    return (await Promise.all(lists)).flat();
  }

  async #rootsOf(root: RootSecret): Promise<RootSecret[]> {
    const entries = await readList(this.#parent.signers[0].market, listKeyOf(root, "roots"));
    return entries.map((entry, position) => decryptEntry(root, "roots", position, entry));
  }

  #rootOf(key: SpendingKey): RootSecret {
    return deriveRootSecret(key, this.#parent.signers[0].market.network.deployment);
  }

  #readerOf(root: RootSecret): AllowanceReader {
    const [{ key, market }] = this.#parent.signers;
    const name = bytesToHex(root);
    const reader =
      this.#readers.get(name) ??
      new AllowanceReader(market, root, name !== bytesToHex(this.#rootOf(key)), this.#parent.store);
    this.#readers.set(name, reader);
    return reader;
  }

  #signerOf(key: SpendingKey): Signer {
    const signer = this.#signers.get(key.account.address) ?? this.#parent.signerOf(key);
    this.#signers.set(key.account.address, signer);
    return signer;
  }
}

/** Returns the distinct roots that are not in `others`. */
function rootsExcept(roots: readonly RootSecret[], others: readonly RootSecret[]): RootSecret[] {
  const unique = new Map(roots.map((root) => [bytesToHex(root), root]));
  for (const other of others) unique.delete(bytesToHex(other));
  return [...unique.values()];
}
