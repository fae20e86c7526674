import { paymentEscrowAbi, readNumbers, tryParseJson } from "@dekuper/protocol";
import { type Address, type Hex, toHex } from "viem";
import { hasBlock, restoreRunSummary, type StoredRun, stringifyWithBigints } from "../chain/ended-runs.ts";
import { failedTo } from "../chain/errors.ts";
import { readHead } from "../chain/head.ts";
import type { LogStore } from "../chain/log-cache.ts";
import type { Market } from "../chain/market.ts";
import { costSoFarOf, isOver, lockedForRuns, type RunSummary } from "../chain/runs.ts";
import { readRunsOfConsumers } from "../chain/task-book.ts";
import type { SpendingKey } from "../model/keys.ts";
import { allowanceKeyOf, closingKeyOf, decryptEntry, listKeyOf, type RootSecret } from "./allowance-keys.ts";
import { entryCall, readListLength, senderOf, tokenContractOf } from "./allowance-lists.ts";

/** A sub-account with its own balance, whose key is derived from its parent's key. Amounts are in token base units. */
export interface Allowance {
  readonly name: string;
  readonly address: Address;
  /** The key to give to the allowance's holder. See `writeKeyFile`. */
  readonly key: SpendingKey;
  /** Closing is permanent, but the name can be reused for a new allowance with a new key. */
  readonly isClosed: boolean;
  /** True if it was created by a key that the account has since replaced. Such an allowance cannot be topped up. */
  readonly isOfFormerKey: boolean;
  /** The amount left to spend, including money that is prepaid but not yet used. */
  readonly left: bigint;
  /** What its runs have cost so far. */
  readonly spent: bigint;
  /** The allowance's orders, newest first. */
  readonly runs: readonly RunSummary[];
  /** @internal True if the allowance is closed and empty, and all its runs have ended. */
  readonly isSettled: boolean;
}

/** Returns how many of an allowance's orders are being billed, and their total price in token base units per hour. */
export function activeOrdersOf({ runs }: Pick<Allowance, "runs">): { running: number; ratePerHour: bigint } {
  const leases = runs.flatMap((run) => run.leases).filter(({ state }) => state === "running");
  return {
    running: new Set(leases.map(({ taskId }) => taskId)).size,
    ratePerHour: leases.reduce((sum, { ratePerHour }) => sum + ratePerHour, 0n),
  };
}

export const ALLOWANCE_NAME = /^[a-z0-9][a-z0-9._-]{0,31}$/;

/** Number of allowances per page. A page is read at a single block. */
const PAGE_SIZE = 100;
/** Up to this many orders per allowance are read with the page. An allowance with more needs a separate request. */
const MAX_BATCHED_RUNS = 4;

/** An allowance's on-chain data. */
interface AllowanceData<Run = RunSummary> {
  readonly entry: Hex;
  readonly address: Address;
  readonly runs: readonly Run[];
}

/** A root's settled allowances, keyed by position, and the block at which they were read. */
interface SettledCache<Run = RunSummary> {
  readonly version: 1;
  readonly block: { readonly number: Hex; readonly hash: Hex };
  readonly at: Readonly<Record<number, AllowanceData<Run>>>;
}

/** Reads the allowances of one root. Settled allowances are cached, so the RPC is only asked about the others. */
export class AllowanceReader {
  readonly root: RootSecret;
  readonly names: SpendingKey;
  readonly #market: Market;
  readonly #isOfFormerKey: boolean;
  readonly #store: LogStore | undefined;
  #settled: SettledCache | undefined;

  constructor(market: Market, root: RootSecret, isOfFormerKey: boolean, store?: LogStore) {
    this.#market = market;
    this.root = root;
    this.#isOfFormerKey = isOfFormerKey;
    this.#store = store;
    this.names = listKeyOf(root, "names");
  }

  /** Returns all allowances, indexed by position. */
  async read(): Promise<Allowance[]> {
    const market = this.#market;
    const length = await readListLength(market, this.names);
    if (length === 0) return [];
    const name = `allowances-${this.names.account.address.toLowerCase()}`;
    this.#settled ??= decodeCache(await this.#store?.load(name).catch(() => undefined));
    const failed = failedTo("read the allowances", market.network);
    const stored = this.#settled;
    const isValid = stored !== undefined && (await hasBlock(senderOf(market), stored.block).catch(failed));
    const known = isValid ? stored.at : {};
    const all = Array.from({ length }, (_, at) => known[at] && this.#allowanceOf(at, known[at]));
    const missing = all.flatMap((one, at) => (one === undefined ? at : []));
    const news: Record<number, AllowanceData> = {};
    let block: SettledCache["block"] | undefined;
    try {
      for (let first = 0; first < missing.length; first += PAGE_SIZE) {
        const page = await this.#readPage(missing.slice(first, first + PAGE_SIZE)).catch(failed);
        block = page.block;
        for (const { position, facts, allowance } of page.found) {
          all[position] = allowance;
          if (allowance.isSettled) news[position] = facts;
        }
      }
    } finally {
      if (block !== undefined && Object.keys(news).length > 0) {
        this.#settled = { version: 1, block, at: { ...known, ...news } };
        await this.#store?.save(name, stringifyWithBigints(this.#settled)).catch(() => undefined); // a failed save only slows the next read
      }
    }
    return all as Allowance[];
  }

  async #readPage(positions: readonly number[]) {
    const market = this.#market;
    const access = senderOf(market);
    const token = tokenContractOf(market);
    const escrow = { address: market.network.deployment.paymentEscrow, abi: paymentEscrowAbi } as const;
    const keys = positions.map((position) => allowanceKeyOf(this.root, position));
    const addresses = keys.map(({ account }) => account.address);
    const calls = keys.flatMap((key, at) => [
      entryCall(market, this.names, positions[at] as number),
      { ...token, functionName: "nonces", args: [closingKeyOf(key).account.address] },
      { ...escrow, functionName: "balanceOf", args: [key.account.address] },
      { ...token, functionName: "balanceOf", args: [key.account.address] },
    ]);
    const head = await readHead(access);
    const [numbers, firstRuns] = await Promise.all([
      readNumbers(access.client, calls, head.number),
      readRunsOfConsumers(access, addresses, MAX_BATCHED_RUNS, head.number),
    ]);
    const found = positions.map(async (position, at) => {
      const [entry = 0n, permits = 0n, free = 0n, tokens = 0n] = numbers.slice(4 * at, 4 * at + 4);
      const [address, first] = [addresses[at] as Address, firstRuns[at]];
      const runs = first?.reverse() ?? (await market.runs(address));
      const facts = { entry: toHex(entry), address, runs };
      const state = { isClosed: permits > 0n, free: free + tokens, now: Number(head.timestamp) };
      return { position, facts, allowance: this.#allowanceOf(position, facts, state) };
    });
    return { block: { number: toHex(head.number), hash: head.hash }, found: await Promise.all(found) };
  }

  #allowanceOf(
    position: number,
    { entry, address, runs }: AllowanceData,
    { isClosed, free, now } = { isClosed: true, free: 0n, now: 0 },
  ): Allowance {
    const bytes = decryptEntry(this.root, "names", position, BigInt(entry));
    const name = new TextDecoder().decode(bytes).replace(/\0+$/, "");
    const spent = runs.reduce((sum, run) => sum + costSoFarOf(run, now), 0n);
    const paid = runs.reduce((sum, run) => sum + run.paid, 0n);
    return {
      // Anyone who holds a former key can overwrite its entries, so the name must be validated.
      name: ALLOWANCE_NAME.test(name) ? name : address.slice(0, 10).toLowerCase(),
      address,
      key: allowanceKeyOf(this.root, position),
      isClosed,
      isOfFormerKey: this.#isOfFormerKey,
      left: free + lockedForRuns(runs) + paid - spent,
      spent,
      runs,
      isSettled: isClosed && free === 0n && runs.every(isOver),
    };
  }
}

function decodeCache(text = ""): SettledCache | undefined {
  const stored = tryParseJson<SettledCache<StoredRun>>(text);
  if (stored?.version !== 1 || typeof stored.block?.number !== "string") return undefined;
  try {
    const at = Object.entries(stored.at).map(([position, { entry, address, runs }]) => [
      position,
      { entry: toHex(BigInt(entry)), address, runs: runs.map(restoreRunSummary) },
    ]);
    return { ...stored, at: Object.fromEntries(at) };
  } catch {
    return undefined; // the cache is corrupt
  }
}
