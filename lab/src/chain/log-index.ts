/**
 * A copy of a lab's logs that answers `eth_getLogs`. Without an index, geth reads the header of each block in the range, and
 * nearly all are empty. This one costs nothing for an empty block. It is only a cache: a missing, damaged or foreign one is
 * rebuilt from the chain.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { type Hex, type RpcLog, toHex } from "viem";
import { z } from "zod";
import type { Head } from "./geth.ts";
import { askGeth, LIMIT_EXCEEDED, type RpcReply } from "./ipc.ts";

export const LOG_INDEX_FILE = "logs-1.db";
/** How many blocks one request to geth covers, and how many empty ones may pass before their progress is saved. */
const STEP_BLOCKS = 10_000;

const SCHEMA = `
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = NORMAL;
  CREATE TABLE IF NOT EXISTS logs (
    block INTEGER, position INTEGER, address TEXT, topic0 TEXT, topic1 TEXT, topic2 TEXT, topic3 TEXT, json TEXT,
    PRIMARY KEY (block, position));
  CREATE TABLE IF NOT EXISTS progress (id INTEGER PRIMARY KEY, block INTEGER, hash TEXT);`;

const hex = (bytes: number) =>
  z
    .string()
    .regex(new RegExp(`^0x[0-9a-f]{${2 * bytes}}$`, "i"))
    .toLowerCase();
/** One value, or a list of which any may match. An empty list, or null, matches anything. */
const anyOf = (bytes: number) =>
  z
    .union([hex(bytes), z.array(hex(bytes).nullable()).max(1_000)])
    .nullish()
    .transform((given) => [given ?? null].flat())
    .transform((list) => (list.includes(null) ? [] : list));
const blockSchema = z
  .string()
  .regex(/^(0x[0-9a-f]+|earliest|latest)$/i)
  .nullish();
const filterSchema = z.object({
  address: anyOf(20),
  topics: z.array(anyOf(32)).max(4).nullish(),
  blockHash: z.null().optional(),
  fromBlock: blockSchema,
  toBlock: blockSchema,
});

type Block = Pick<Head, "number" | "hash">;

interface CatchUpOptions {
  readonly signal?: AbortSignal | undefined;
  readonly log?: ((line: string) => void) | undefined;
}

export class LogIndex implements Disposable {
  readonly #folder: string;
  readonly #database: DatabaseSync;
  /** The last block that is indexed, and the last of which the file says so. */
  #last = -1;
  #saved = -1;

  constructor(folder: string) {
    const path = join(folder, LOG_INDEX_FILE);
    this.#folder = folder;
    try {
      this.#database = openIntact(path);
    } catch {
      for (const suffix of ["", "-wal", "-shm"]) rmSync(`${path}${suffix}`, { force: true });
      this.#database = openIntact(path);
    }
  }

  /** Indexes all blocks up to `head`. Call it whenever geth has started. */
  async catchUp(head: Block, { signal, log }: CatchUpOptions = {}): Promise<void> {
    const saved = this.#database.prepare("SELECT block AS number, hash FROM progress").get() as
      | Block
      | undefined;
    const isOwn = saved !== undefined && saved.hash === (await this.#hashOf(saved.number, signal));
    if (!isOwn) this.#database.exec("DELETE FROM progress; DELETE FROM logs");
    this.#last = this.#saved = isOwn ? saved.number : -1;
    if (head.number - this.#last > 2 * STEP_BLOCKS)
      log?.(`Indexing the logs of ${head.number - this.#last} blocks, once.`);
    while (this.#last < head.number) {
      const number = Math.min(head.number, this.#last + STEP_BLOCKS);
      await this.#copyThrough({ number, hash: (await this.#hashOf(number, signal)) ?? "0x" }, signal);
    }
  }

  /** Takes in the block that has just been mined. */
  async add(head: Head): Promise<void> {
    if (head.isEmpty && head.number === this.#last + 1 && head.number < this.#saved + STEP_BLOCKS)
      this.#last = head.number;
    else await this.#copyThrough(head);
  }

  /** Returns undefined for a single block's hash, and for a filter that geth refuses without a search. */
  search(request: unknown, maxBytes = Number.POSITIVE_INFINITY): RpcReply | undefined {
    const filter = filterSchema.safeParse(request).data;
    if (filter === undefined) return undefined;
    const numberOf = (block: string): number => ({ earliest: 0, latest: this.#last })[block] ?? Number(block);
    const [from, to] = [numberOf(filter.fromBlock ?? "latest"), numberOf(filter.toBlock ?? "latest")];
    if (!(from <= to && to <= this.#last)) return undefined;
    const columns = [
      ["address", filter.address] as const,
      ...(filter.topics ?? []).map((values, at) => [`topic${at}`, values] as const),
    ];
    const conditions = columns.map(([name, values]) =>
      values.length === 0 ? `${name} NOT NULL` : `${name} IN (${values.map(() => "?")})`,
    );
    const rows = this.#database.prepare(
      `SELECT json FROM logs WHERE block BETWEEN ? AND ? AND ${conditions.join(" AND ")} ORDER BY block, position`,
    );
    const result: unknown[] = [];
    let room = maxBytes;
    for (const row of rows.iterate(from, to, ...columns.flatMap(([, values]) => values))) {
      const json = row.json as string;
      room -= json.length + 1;
      if (room < 0) return { error: { code: LIMIT_EXCEEDED, message: "the response is too large" } };
      result.push(JSON.parse(json));
    }
    return { result };
  }

  [Symbol.dispose](): void {
    if (this.#database.isOpen) this.#database.close();
  }

  async #hashOf(number: number, signal?: AbortSignal): Promise<Hex | undefined> {
    return (await askGeth<Block | null>(this.#folder, "eth_getHeaderByNumber", [toHex(number)], signal))
      ?.hash;
  }

  async #copyThrough({ number, hash }: Block, signal?: AbortSignal): Promise<void> {
    const range = { fromBlock: toHex(this.#last + 1), toBlock: toHex(number) };
    const logs = await askGeth<RpcLog[]>(this.#folder, "eth_getLogs", [range], signal);
    const insert = this.#database.prepare("INSERT INTO logs VALUES (?, ?, ?, ?, ?, ?, ?, ?)");
    this.#database.exec("BEGIN");
    try {
      for (const log of logs) {
        const topics = [0, 1, 2, 3].map((at) => log.topics[at] ?? null);
        insert.run(
          Number(log.blockNumber),
          Number(log.logIndex),
          log.address.toLowerCase(),
          ...topics,
          JSON.stringify(log),
        );
      }
      this.#database.prepare("REPLACE INTO progress VALUES (1, ?, ?)").run(number, hash);
      this.#database.exec("COMMIT");
    } finally {
      if (this.#database.isTransaction) this.#database.exec("ROLLBACK");
    }
    this.#last = this.#saved = number;
  }
}

function openIntact(path: string): DatabaseSync {
  using cleanup = new DisposableStack();
  const database = cleanup.use(new DatabaseSync(path));
  database.exec(SCHEMA);
  if (database.prepare("PRAGMA quick_check(1)").get()?.quick_check !== "ok")
    throw new Error(`${path} is damaged.`);
  cleanup.move();
  return database;
}
