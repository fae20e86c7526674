import type { Resources, TicketGroup } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { Database } from "./database.ts";
import { fromJson, toJson } from "./json.ts";

/** A run's place in the node's queue. It is stored as JSON, so the names are part of the format. Times are Unix times. */
export interface StoredTicket {
  readonly id: Hex;
  readonly consumer: Address;
  /** The consumer itself, or the member whose allowance it is. */
  readonly member: Address;
  readonly demand: {
    readonly resources: Resources;
    readonly workers: number;
    readonly pools?: readonly string[] | undefined;
  };
  /** The length of its lease, and the time limit of its command. */
  readonly seconds: number;
  readonly duration: number;
  readonly since: number;
  readonly group?: TicketGroup | undefined;
  readonly isPaused?: boolean | undefined;
  /** When free GPUs were first held for it. */
  readonly holdsSince?: number | undefined;
  /** When a colleague's younger run first got its turn. */
  readonly overtakenAt?: number | undefined;
  /** The names of the leases that started first because they end in time. */
  readonly passedBy?: readonly string[] | undefined;
  /** The name of the lease that was last prepared for it. */
  readonly lease?: string | undefined;
}

/** Stores the queue, oldest ticket first. */
export class TicketJournal {
  private readonly db: Database;

  constructor(db: Database) {
    this.db = db;
  }

  load(): readonly StoredTicket[] {
    return fromJson(String(this.db.get("SELECT value FROM meta WHERE key = 'tickets'")?.value ?? "[]"));
  }

  /** Throws `DISK_FULL`. */
  save(tickets: readonly StoredTicket[]): void {
    this.db.run("INSERT OR REPLACE INTO meta (key, value) VALUES ('tickets', ?)", toJson(tickets));
  }
}
