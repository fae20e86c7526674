import { tryParseJson } from "@dekuper/protocol";
import { type Address, type Hex, toHex } from "viem";
import { isRpcRefusal } from "./errors.ts";
import { readHead } from "./head.ts";
import type { LogStore } from "./log-cache.ts";
import type { ChainAccess } from "./logs.ts";
import { isOver, type RunSummary } from "./runs.ts";
import { PAGE_SIZE, readRuns, readRunsOf } from "./task-book.ts";

/** An account's runs as of one block, oldest first. For a run that had not ended by then, only the id is stored. */
interface CachedRuns<Run = RunSummary> {
  readonly version: 1;
  readonly block: { readonly number: Hex; readonly hash: Hex };
  readonly runs: readonly (Run | Hex)[];
}

type WithStringAmounts<Paid> = Omit<Paid, "ratePerHour" | "paid"> & Record<"ratePerHour" | "paid", string>;
export type StoredRun = WithStringAmounts<Omit<RunSummary, "leases">> & {
  leases: WithStringAmounts<RunSummary["leases"][0]>[];
};

/** Saving the cache costs an RPC request, so it is only saved once this many more runs have ended. */
const SAVE_EVERY_RUNS = 16;

const nameOf = (consumer: Address): string => `runs-${consumer.toLowerCase()}`;

/** Reads an account's runs and caches those that have ended, which cannot change. A reorg invalidates the cache. */
export class EndedRunsCache {
  readonly #access: ChainAccess;
  readonly #store: LogStore | undefined;
  readonly #known = new Map<Address, Promise<CachedRuns | undefined>>();
  /** The reads of long histories that have no cache yet. */
  readonly #filling = new Map<Address, Promise<RunSummary[]>>();

  constructor(access: ChainAccess, store?: LogStore) {
    this.#access = access;
    this.#store = store;
  }

  /** Returns all runs, oldest first. Throws the same errors as `readRunsOf`. */
  async read(consumer: Address): Promise<RunSummary[]> {
    const known = await this.#cached(consumer);
    const updated = known && (await this.#update(consumer, known));
    if (updated !== undefined) return this.#keep(consumer, updated, known);
    if (known !== undefined) this.#known.set(consumer, Promise.resolve(undefined));
    const oldest = await readRunsOf(this.#access, consumer, undefined, 0, PAGE_SIZE);
    if (oldest.length < PAGE_SIZE) return this.#keep(consumer, oldest);
    // A page asks for the runs several times at once. One of those calls reads a long history, and the others its cache.
    const other = this.#filling.get(consumer);
    if (other !== undefined) return other.then(() => this.read(consumer));
    const filling = readRunsOf(this.#access, consumer, undefined, oldest.length)
      .then((later) => this.#keep(consumer, [...oldest, ...later]))
      .finally(() => this.#filling.delete(consumer));
    this.#filling.set(consumer, filling);
    return filling;
  }

  /** Like `read`, as of a block. It uses the cache unless that is newer. */
  async readAt(consumer: Address, blockNumber: bigint): Promise<RunSummary[]> {
    const known = await this.#cached(consumer);
    const isUsable = known !== undefined && BigInt(known.block.number) <= blockNumber;
    const updated = isUsable ? await this.#update(consumer, known, blockNumber) : undefined;
    return updated ?? readRunsOf(this.#access, consumer, blockNumber);
  }

  /** Loads the stored cache once, however many callers wait for it. */
  #cached(consumer: Address): Promise<CachedRuns | undefined> {
    const load = async () => decodeCache(await this.#store?.load(nameOf(consumer)).catch(() => undefined));
    const known = this.#known.get(consumer) ?? load();
    this.#known.set(consumer, known);
    return known;
  }

  /** Caches the runs if enough have ended since `known`, and returns them. */
  async #keep(consumer: Address, runs: RunSummary[], known?: CachedRuns): Promise<RunSummary[]> {
    const before = known?.runs.filter((run) => typeof run !== "string").length ?? 0;
    if (runs.filter(isOver).length < before + SAVE_EVERY_RUNS) return runs;
    // This block is read after the runs, so they stay valid for as long as it is on the chain.
    const { number, hash } = await readHead(this.#access);
    const ended = runs.map((run) => (isOver(run) ? run : run.taskId));
    const next: CachedRuns = { version: 1, block: { number: toHex(number), hash }, runs: ended };
    this.#known.set(consumer, Promise.resolve(next));
    await this.#store?.save(nameOf(consumer), stringifyWithBigints(next)).catch(() => undefined); // a failed save only slows the next read
    return runs;
  }

  /** Brings the cached runs up to date. Returns undefined if the cache's block is no longer on the chain. */
  async #update(
    consumer: Address,
    { block, runs }: CachedRuns,
    blockNumber?: bigint,
  ): Promise<RunSummary[] | undefined> {
    const access = this.#access;
    const ids = runs.filter((run) => typeof run === "string");
    const [isValid, open, later] = await Promise.all([
      hasBlock(access, block),
      readRuns(access, ids, blockNumber),
      readRunsOf(access, consumer, blockNumber, runs.length),
    ]);
    if (!isValid || open.length < ids.length) return undefined;
    return [...runs.map((run) => (typeof run === "string" ? (open.shift() as RunSummary) : run)), ...later];
  }
}

/** Tells whether the chain still has a block. Throws viem's errors. */
export async function hasBlock({ client }: ChainAccess, block: CachedRuns["block"]): Promise<boolean> {
  const header = await client
    .request({ method: "eth_getBlockByNumber", params: [block.number, false] })
    .catch((cause) => (isRpcRefusal(cause) ? null : Promise.reject(cause)));
  return header?.hash === block.hash;
}

export const stringifyWithBigints = (stored: object): string =>
  JSON.stringify(stored, (_, value) => (typeof value === "bigint" ? `${value}` : value));

/** Restores an ended run from the JSON that `stringifyWithBigints` wrote. Throws if it is corrupt. */
export function restoreRunSummary(run: StoredRun): RunSummary {
  const amountsOf = ({ ratePerHour, paid }: WithStringAmounts<object>) => ({
    ratePerHour: BigInt(ratePerHour),
    paid: BigInt(paid),
  });
  const leases = run.leases.map((lease) => ({ checkpoint: undefined, ...lease, ...amountsOf(lease) }));
  return { ...run, ...amountsOf(run), leases };
}

function decodeCache(text = ""): CachedRuns | undefined {
  const stored = tryParseJson<CachedRuns<StoredRun>>(text);
  if (stored?.version !== 1 || typeof stored.block?.number !== "string") return undefined;
  try {
    return {
      ...stored,
      runs: stored.runs.map((run) => (typeof run === "string" ? run : restoreRunSummary(run))),
    };
  } catch {
    return undefined; // the cache is corrupt
  }
}
