import type { Address, Hex } from "viem";
import type { Database } from "./database.ts";
import type { Row } from "./tables.ts";

/**
 * The state of a chain transaction.
 * - `pending`: it has a nonce and is signed, and may have been sent
 * - `mined`, `reverted`: it has a receipt
 * - `replaced`: a transaction that this daemon did not send has used its nonce
 * - `refused`: no RPC accepted it, so its nonce is free again
 */
export type TransactionState = "pending" | "mined" | "reverted" | "replaced" | "refused";

export interface TransactionBroadcast {
  readonly hash: Hex;
  readonly raw: Hex;
  readonly maxFee: bigint;
  readonly tip: bigint;
}

export interface JournalledTransaction {
  readonly id: number;
  readonly purpose: string;
  readonly nonce: number;
  readonly target: Address;
  readonly data: Hex;
  readonly gas: bigint;
  readonly state: TransactionState;
  readonly block?: number;
  /** Each signed version of the transaction, newest last. */
  readonly sends: readonly TransactionBroadcast[];
}

export type UnsignedTransaction = Omit<JournalledTransaction, "id" | "state" | "block" | "sends">;

/** Stores each of the node's chain transactions on disk before it is sent. */
export class TransactionJournal {
  private readonly db: Database;
  private readonly now: () => number;

  constructor(db: Database, now: () => number) {
    this.db = db;
    this.now = now;
  }

  prepare(from: UnsignedTransaction, send: TransactionBroadcast): number {
    return this.db.transaction(() => {
      this.db.run(
        `INSERT INTO transactions (purpose, nonce, target, data, gas, state, created_at)
         VALUES (?, ?, ?, ?, ?, 'pending', ?)`,
        from.purpose,
        from.nonce,
        from.target,
        from.data,
        from.gas.toString(),
        this.now(),
      );
      const { id } = this.db.get("SELECT last_insert_rowid() AS id") as { id: number };
      this.addSend(id, send);
      return id;
    });
  }

  /**
   * Records a broadcast of a transaction. An identical broadcast of an earlier, refused transaction is reassigned to this
   * one.
   */
  addSend(id: number, send: TransactionBroadcast): void {
    this.db.run(
      `INSERT INTO sends (hash, transaction_id, raw, max_fee, tip, sent_at) VALUES (?, ?, ?, ?, ?, ?)
       ON CONFLICT (hash) DO UPDATE SET transaction_id = excluded.transaction_id, sent_at = excluded.sent_at`,
      send.hash,
      id,
      send.raw,
      send.maxFee.toString(),
      send.tip.toString(),
      this.now(),
    );
  }

  finish(id: number, state: TransactionState, mined?: { block: number; cost: bigint }): void {
    this.db.run(
      "UPDATE transactions SET state = ?, block = ?, cost = ? WHERE id = ?",
      state,
      mined?.block ?? null,
      mined?.cost.toString() ?? null,
      id,
    );
  }

  /** Marks a transaction as pending again after a reorg removed it. */
  reopen(id: number): void {
    this.db.run("UPDATE transactions SET state = 'pending', block = NULL, is_settled = 0 WHERE id = ?", id);
  }

  /** Marks the final transactions from `nonce` on as pending again, and returns how many there were. */
  reopenFinal(nonce: number): number {
    const lost = this.select("nonce >= ? AND (is_settled = 1 OR state = 'replaced')", nonce);
    if (lost.length > 0) this.db.transaction(() => lost.map(({ id }) => this.reopen(id)));
    return lost.length;
  }

  pending(): JournalledTransaction[] {
    return this.select("state = 'pending' AND is_settled = 0"); // `is_settled` lets SQLite use the partial index
  }

  pendingFor(purpose: string): JournalledTransaction | undefined {
    // The plus sign keeps SQLite from reading all of a lease's claims through the index on `purpose`.
    return this.select("state = 'pending' AND is_settled = 0 AND +purpose = ?", purpose)[0];
  }

  /** Marks a transaction as final: no reorg can remove it. */
  settle(id: number): void {
    this.db.run("UPDATE transactions SET is_settled = 1 WHERE id = ?", id);
  }

  /** Returns the mined transactions that a reorg could still remove. */
  unsettled(): JournalledTransaction[] {
    return this.select("state IN ('mined', 'reverted') AND is_settled = 0");
  }

  get(id: number): JournalledTransaction | undefined {
    return this.select("id = ?", id)[0];
  }

  /** Returns the newest transaction with the given `purpose`. The index is ordered by id, so nothing is sorted. */
  newest(purpose: string): JournalledTransaction | undefined {
    const row = this.db.get("SELECT * FROM transactions WHERE purpose = ? ORDER BY id DESC LIMIT 1", purpose);
    return row && this.record(row);
  }

  /** The highest nonce that was ever used, or undefined. */
  highestNonce(): number | undefined {
    const row = this.db.get("SELECT max(nonce) AS nonce FROM transactions WHERE state <> 'refused'");
    return typeof row?.nonce === "number" ? row.nonce : undefined;
  }

  /** Returns the total gas cost of all mined transactions, in wei. */
  spent(): bigint {
    const rows = this.db.all("SELECT cost FROM transactions WHERE cost IS NOT NULL");
    return rows.reduce((sum, { cost }) => sum + BigInt(cost as string), 0n);
  }

  private select(where: string, ...values: (string | number)[]): JournalledTransaction[] {
    return this.db
      .all(`SELECT * FROM transactions WHERE ${where} ORDER BY nonce, id`, ...values)
      .map((row) => this.record(row));
  }

  private record(row: Row): JournalledTransaction {
    const sends = this.db
      .all("SELECT * FROM sends WHERE transaction_id = ? ORDER BY sent_at, rowid", row.id as number)
      .map((send) => ({
        hash: send.hash as Hex,
        raw: send.raw as Hex,
        maxFee: BigInt(send.max_fee as string),
        tip: BigInt(send.tip as string),
      }));
    return {
      id: row.id as number,
      purpose: row.purpose as string,
      nonce: row.nonce as number,
      target: row.target as Address,
      data: row.data as Hex,
      gas: BigInt(row.gas as string),
      state: row.state as TransactionState,
      ...(row.block === null ? {} : { block: row.block as number }),
      sends,
    };
  }
}
