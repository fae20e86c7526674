import {
  demoDollarAbi,
  paymentEscrowAbi,
  readNumbers,
  readNumbersOrZeros,
  tryParseJson,
} from "@dekuper/protocol";
import { type Hex, toHex } from "viem";
import { hasBlock, restoreRunSummary, type StoredRun, stringifyWithBigints } from "../chain/ended-runs.ts";
import { failedTo } from "../chain/errors.ts";
import { readHead } from "../chain/head.ts";
import type { LogStore } from "../chain/log-cache.ts";
import type { Market } from "../chain/market.ts";
import { isOver, type RunSummary } from "../chain/runs.ts";
import { senderOf } from "../chain/send.ts";
import { readRunsOfConsumers } from "../chain/task-book.ts";
import { type Allowance, allowanceOf } from "./allowance.ts";
import { deriveRootSecret, idOfRoot, type RootSecret, WORD_BYTES } from "./allowance-keys.ts";
import type { Ledger, LedgerEntry, Parent, Slot } from "./allowance-ledger.ts";
import { ledgersOf } from "./allowance-ledgers.ts";

/** Number of allowances per page. A page is read at a single block. */
const PAGE_SIZE = 100;
/** Up to this many orders per allowance are read with the page. An allowance with more needs a separate request. */
const MAX_BATCHED_RUNS = 4;

/** Where an allowance is recorded. `id` names that place in the cache. */
interface Location extends Slot {
  readonly ledger: Ledger;
  readonly id: string;
}

/** An allowance's on-chain data. */
interface AllowanceData<Run = RunSummary> extends LedgerEntry {
  readonly runs: readonly Run[];
  /** How many allowances its holder has created in each ledger. */
  readonly childCounts: readonly number[];
  /** Its unlocked money, and the chain's time. Unset once it is closed and empty, and its runs are over. */
  readonly live?: { readonly free: bigint; readonly now: number };
}

/** The allowances that can no longer change, and the block at which they were read. */
interface SettledCache<Run = RunSummary> {
  readonly version: 1;
  readonly block: { readonly number: Hex; readonly hash: Hex };
  readonly at: Readonly<Record<string, AllowanceData<Run>>>;
}

/**
 * Reads an account's tree of allowances, one level at a time, so a lab of thirty takes as many requests as a lab of three.
 * Settled allowances are cached, so the RPC is only asked about the others.
 */
export class AllowanceReader {
  readonly #market: Market;
  readonly #ledgers: readonly Ledger[];
  readonly #rootId: string;
  readonly #store: LogStore | undefined;
  #settled: SettledCache | undefined;

  /** `root` belongs to the account's current key. */
  constructor(market: Market, root: RootSecret, store?: LogStore) {
    this.#market = market;
    this.#ledgers = ledgersOf(market);
    this.#rootId = idOfRoot(root);
    this.#store = store;
  }

  /** Returns the allowances of each parent in turn, oldest first, with their descendants down to level `depth`. */
  async read(parents: readonly Parent[], depth: number): Promise<Allowance[]> {
    const lists = parents.map(async (parent) => {
      const counts = await Promise.all(this.#ledgers.map((ledger) => ledger.count([parent])));
      return this.#locationsOf(parent, counts.flat());
    });
    const locations = (await Promise.all(lists)).flat();
    if (locations.length === 0) return [];
    const failed = failedTo("read the allowances", this.#market.network);
    const name = `allowances-${this.#rootId}`;
    // A cache that cannot be loaded is rebuilt from the chain.
    this.#settled ??= decodeCache(await this.#store?.load(name).catch(() => undefined));
    if (this.#settled && !(await hasBlock(senderOf(this.#market), this.#settled.block).catch(failed)))
      this.#settled = undefined;
    const before = this.#settled;
    try {
      return [...(await this.#readLevel(locations, depth).catch(failed)).values()];
    } finally {
      if (this.#settled !== undefined && this.#settled !== before)
        await this.#store?.save(name, stringifyWithBigints(this.#settled)).catch(() => undefined); // a failed save only slows the next read
    }
  }

  async #readLevel(locations: readonly Location[], depth: number): Promise<Map<Location, Allowance>> {
    if (locations.length === 0 || depth === 0) return new Map();
    const found = new Map(locations.map((location) => [location, this.#settled?.at[location.id]]));
    const missing = locations.filter((location) => found.get(location) === undefined);
    for (const [ledger, own] of Map.groupBy(missing, (location) => location.ledger))
      for (let first = 0; first < own.length; first += PAGE_SIZE)
        for (const row of await this.#readPage(ledger, own.slice(first, first + PAGE_SIZE)))
          found.set(...row);
    const rows = [...found].flatMap(([location, data]) => {
      if (data === undefined) return [];
      const hasChildren = data.childCounts.some((count) => count > 0);
      const below = hasChildren ? this.#locationsOf(this.#asParent(location, data), data.childCounts) : [];
      return { location, data, below };
    });
    const next = await this.#readLevel(
      rows.flatMap(({ below }) => below),
      depth - 1,
    );
    return new Map(
      rows.map(({ location, data, below }) => {
        const { ledger, id } = location;
        const { address, isClosed, runs, live = { free: 0n, now: 0 } } = data;
        const children = below.flatMap((child) => next.get(child) ?? []);
        const origin = { ledger: ledger.kind, isOfFormerKey: !id.startsWith(this.#rootId) };
        const facts = { ...ledger.reveal(location, data), ...origin, address, isClosed, runs, children };
        return [location, allowanceOf(facts, live)];
      }),
    );
  }

  /** Reads some allowances of one ledger, and caches the settled ones. */
  async #readPage(ledger: Ledger, locations: readonly Location[]): Promise<[Location, AllowanceData][]> {
    const access = senderOf(this.#market);
    const { paymentEscrow, token } = access.network.deployment;
    const head = await readHead(access);
    const entries = (await ledger.read(locations, head.number)).flatMap((entry, at) =>
      entry === undefined ? [] : { entry, location: locations[at] as Location },
    );
    const addresses = entries.map(({ entry }) => entry.address);
    const holders = entries.map(({ location, entry }) => this.#asParent(location, entry));
    const calls = addresses.map((address) => ({ functionName: "balanceOf", args: [address] }));
    const inEscrow = calls.map((call) => ({ ...call, address: paymentEscrow, abi: paymentEscrowAbi }));
    const inWallet = calls.map((call) => ({ ...call, address: token, abi: demoDollarAbi }));
    const [balances, tokens, firstRuns, ...counts] = await Promise.all([
      readNumbers(access.client, inEscrow, head.number),
      readNumbersOrZeros(access.client, inWallet, head.number),
      readRunsOfConsumers(access, addresses, MAX_BATCHED_RUNS, head.number),
      ...this.#ledgers.map((one) => one.count(holders, head.number)),
    ]);
    const reading = entries.map(async ({ location, entry }, at): Promise<[Location, AllowanceData]> => {
      const runs = firstRuns[at]?.reverse() ?? (await this.#market.runs(entry.address));
      const data = { ...entry, runs, childCounts: counts.map((ofLedger) => ofLedger[at] ?? 0) };
      const live = { free: (balances[at] ?? 0n) + (tokens[at] ?? 0n), now: Number(head.timestamp) };
      return [location, entry.isClosed && live.free === 0n && runs.every(isOver) ? data : { ...data, live }];
    });
    const page = await Promise.all(reading);
    const settled = page.flatMap(([{ id }, data]) => (data.live ? [] : [[id, data] as const]));
    if (settled.length > 0) {
      const block = { number: toHex(head.number), hash: head.hash };
      this.#settled = { version: 1, block, at: { ...this.#settled?.at, ...Object.fromEntries(settled) } };
    }
    return page;
  }

  #locationsOf(parent: Parent, counts: readonly number[]): Location[] {
    const rootId = idOfRoot(parent.root);
    return this.#ledgers.flatMap((ledger, at) =>
      Array.from({ length: counts[at] ?? 0 }, (_, position) => ({
        ledger,
        parent,
        position,
        id: `${rootId} ${ledger.kind} ${position}`,
      })),
    );
  }

  #asParent(location: Location, entry: LedgerEntry): Parent {
    const { key } = location.ledger.reveal(location, entry);
    return { root: deriveRootSecret(key, this.#market.network.deployment), address: entry.address };
  }
}

function decodeCache(text = ""): SettledCache | undefined {
  const stored = tryParseJson<SettledCache<StoredRun>>(text);
  if (stored?.version !== 1 || typeof stored.block?.number !== "string") return undefined;
  try {
    const at = Object.entries(stored.at).map(([id, data]): [string, AllowanceData] => [
      id,
      {
        address: data.address,
        hiddenName: toHex(BigInt(data.hiddenName), { size: WORD_BYTES }),
        isClosed: true,
        runs: data.runs.map(restoreRunSummary),
        childCounts: data.childCounts.map(Number),
      },
    ]);
    return { ...stored, at: Object.fromEntries(at) };
  } catch {
    return undefined; // the cache is corrupt
  }
}
