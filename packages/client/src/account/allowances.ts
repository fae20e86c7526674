import { DekuperError, formatAmount, inParallel } from "@dekuper/protocol";
import { ADVISED_ORDERS, endedBecause, formatCoin, formatCoinNeeded } from "@dekuper/protocol/internal";
import { type Address, bytesToHex } from "viem";
import type { LogStore } from "../chain/log-cache.ts";
import { isOver, lockedIn } from "../chain/runs.ts";
import { stopRun } from "../lease/order/stop.ts";
import type { SpendingKey } from "../model/keys.ts";
import { addressOf, payInto, type Signer } from "../transport/signer.ts";
import { listKeyOf, openEntry, type Root, rootOf, sealEntry } from "./allowance-keys.ts";
import { append, lengthOf, readList, vouchFor } from "./allowance-lists.ts";
import { ALLOWANCE_NAME, type Allowance, AllowanceReader } from "./allowance-reader.ts";
import { markClosed, returnAllowance } from "./allowance-return.ts";

/** A holder may order again with the money that a stop frees. Each round can cost the parent coin, so there are only so many. */
const CLOSING_ROUNDS = 3;
/** Each allowance that a holder has given costs the parent coin too, so one call closes only so many. */
const GIVEN_ON = 100;
/** Transactions of one key take each other's nonces, and each tries only ten times. */
const STOPS_AT_ONCE = 4;

/** What an account needs to act for its allowances. */
export interface AllowanceAccess {
  /** Makes the market and the links of a key. */
  signerOf(key: SpendingKey): Signer;
  /** Keeps what was read of allowances that cannot change any more. */
  readonly store?: LogStore | undefined;
}

interface Parent extends AllowanceAccess {
  /** The current key first. */
  readonly signers: readonly [Signer, ...Signer[]];
  check(): Promise<void>;
  /** Waits until no other process of this machine moves the account's money. Returns the release. */
  lock(): Promise<() => void>;
}

export interface GiveOptions {
  /** True to add only what the allowance lacks of the amount, with what it has spent. So a repeated call pays nothing twice. */
  readonly isTotal?: boolean | undefined;
}

export interface CloseOptions {
  /** True to stop the pay at once. The last output of its runs is lost. */
  readonly now?: boolean | undefined;
  /** @internal Who stops the runs, for their status. */
  readonly by?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** What closing has done. `amount` and `locked` in token base units, `coin` in wei. */
export interface ClosedAllowance extends Pick<Allowance, "name" | "address"> {
  /** Number of orders that were stopped. */
  readonly stopped: number;
  /** What came back. */
  readonly amount: bigint;
  readonly coin: bigint;
  /** What providers have not settled yet, or a holder has ordered with meanwhile. Closing it again fetches what they leave. */
  readonly locked: bigint;
}

/** An account's allowances. All that it knows of them follows from the account's key and the chain. */
export class Allowances {
  readonly #parent: Parent;
  readonly #readers = new Map<string, AllowanceReader>();
  readonly #signers = new Map<Address, Signer>();
  #found = new Map<Address, Allowance>();

  /** @internal */
  constructor(parent: Parent) {
    this.#parent = parent;
  }

  /** Returns all allowances, also closed ones and those of former keys. Each key's oldest comes first. */
  async list(): Promise<Allowance[]> {
    await this.#parent.check();
    const read = (roots: readonly Root[]) => Promise.all(roots.map((root) => this.#readerOf(root).read()));
    const known = this.#parent.signers.map(({ key }) => this.#rootOf(key)).reverse();
    const [inherited, own] = await Promise.all([
      this.#linkedRoots().then((roots) => read(without(roots, known))),
      read(known),
    ]);
    const all = [...inherited, ...own].flat();
    this.#found = new Map(all.map((one) => [one.address, one]));
    return all;
  }

  /**
   * Adds money from the account's balance to the open allowance of this name, and coin for gas. Without one, it makes one with
   * a new key. Nothing is lost after a failure, and the same call goes on. `amount` in token base units.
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
      await payInto(current.market, address, missing, coin);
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
   * Closes the allowance of this name or address for ever, stops its runs, and takes its money and its coin back. It does the same to
   * the allowances that its holder has given, as for managed runs. Safe to repeat: that also fetches what has come back to a closed one.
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
    const most = due.length + GIVEN_ON;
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
   * Notes on the chain, encrypted, what a key needs to find this account's allowances by itself. Call it with the key that
   * replaces the account's. It sends nothing if there are none, or if it is noted.
   */
  async handOver(next: SpendingKey): Promise<void> {
    const { signers } = this.#parent;
    const { market } = signers[0];
    const own = this.#rootOf(next);
    const list = listKeyOf(own, "roots");
    const roots = [...(await this.#linkedRoots()), ...signers.map(({ key }) => this.#rootOf(key))];
    for (const root of without(roots, [own])) {
      if ((await lengthOf(market, listKeyOf(root, "names"))) === 0) continue;
      for (;;) {
        const noted = await this.#rootsOf(own);
        if (without([root], noted).length === 0) break;
        // A thief may have emptied the old key, and the new one may have nothing yet.
        const payers = await Promise.all(
          [...signers, this.#signerOf(next)].map(async (one) => ({
            one,
            ...(await market.funds(addressOf(one))),
          })),
        );
        const { one: payer } = payers.reduce((most, other) => (other.coin > most.coin ? other : most));
        const entry = sealEntry(own, "roots", noted.length, root);
        await append(payer.market, "hand the allowances over", list, noted.length, entry);
      }
    }
  }

  /** @internal Returns the signer of an allowance that `list` or `give` has found. */
  signerAt(address: Address): Signer | undefined {
    const found = this.#found.get(address);
    return found && this.#signerOf(found.key);
  }

  /** @internal Ends the connections of all signers. */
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

  /** Returns the coin to give: the account shares what it has. */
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

  /** Another machine may take the next position first, also with this name. */
  async #create(name: string): Promise<Allowance> {
    const [{ key, market }] = this.#parent.signers;
    const reader = this.#readerOf(this.#rootOf(key));
    for (let own = await reader.read(); ; own = await reader.read()) {
      const open = own.findLast((one) => one.name === name && !one.isClosed);
      if (open !== undefined) return open;
      const entry = sealEntry(reader.root, "names", own.length, new TextEncoder().encode(name));
      await append(market, "make the allowance", reader.names, own.length, entry);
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
      if (hasWork && funds.coin < gas) await payInto(current.market, address, 0n, gas - funds.coin);
      if (running.length === 0 || round === CLOSING_ROUNDS) break;
      await payInto(market, parent, funds.free + funds.tokens, 0n);
      amount += funds.free + funds.tokens;
      const why = endedBecause("requested", by);
      await inParallel(running, now ? STOPS_AT_ONCE : running.length, ({ leases, taskId }) => {
        stopped.add(taskId);
        const run = { leases: leases.filter(({ state }) => state === "running") };
        return stopRun({ ...holder, run, now, why, signal });
      });
    }
    const moved = await returnAllowance(holder, parent);
    const locked = moved.kept + lockedIn(await market.runs(address));
    return { stopped: stopped.size, amount: amount + moved.amount, coin: moved.coin, locked };
  }

  /** Returns the allowances of an allowance that have money or a run. */
  async #givenOn({ key }: Allowance): Promise<Allowance[]> {
    const given = await this.#readerOf(this.#rootOf(key)).read();
    return given.filter(({ left, runs }) => left > 0n || !runs.every(isOver));
  }

  /** Returns the roots that the account's keys have inherited. */
  async #linkedRoots(): Promise<Root[]> {
    const lists = this.#parent.signers.map(({ key }) => this.#rootsOf(this.#rootOf(key)));
    return (await Promise.all(lists)).flat();
  }

  async #rootsOf(root: Root): Promise<Root[]> {
    const entries = await readList(this.#parent.signers[0].market, listKeyOf(root, "roots"));
    return entries.map((entry, position) => openEntry(root, "roots", position, entry));
  }

  #rootOf(key: SpendingKey): Root {
    return rootOf(key, this.#parent.signers[0].market.network.deployment);
  }

  #readerOf(root: Root): AllowanceReader {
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

/** Returns each root once, unless it is among the others. */
function without(roots: readonly Root[], others: readonly Root[]): Root[] {
  const unique = new Map(roots.map((root) => [bytesToHex(root), root]));
  for (const other of others) unique.delete(bytesToHex(other));
  return [...unique.values()];
}
