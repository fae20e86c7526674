import {
  canonicalJson,
  digestOf,
  type Envelope,
  isGpuWanted,
  type Refusal,
  taskRegistryAbi,
} from "@dekuper/protocol";
import { type Log, parseEventLogs } from "viem";
import type { Database } from "../journal/database.ts";
import type { LeaseJournal, LeaseRecord } from "../journal/leases.ts";
import type { OfferRequestOutcome } from "./tables.ts";

export interface LedgerDeps {
  readonly db: Pick<Database, "run" | "get">;
  readonly journal: Pick<LeaseJournal, "find">;
  /** Returns the current time, in Unix milliseconds. */
  readonly now: () => number;
  readonly onError: (error: unknown) => void;
}

/** Requests about the same task count as one if they are less than this far apart. */
const REQUEST_DEDUP_WINDOW_SECONDS = 600;
/** Anyone can request an offer, so only this many of the newest requests are stored. */
const MAX_STORED_REQUESTS = 50_000;

/**
 * Records payments and offer requests for the node owner's reports. It never throws, so a full disk cannot block a lease's
 * payment.
 */
export class Ledger {
  private readonly deps: LedgerDeps;
  /** The number of payments since the daemon started. */
  payments = 0;

  constructor(deps: LedgerDeps) {
    this.deps = deps;
  }

  /** Records the payments in a transaction receipt's logs. A node is only ever paid by its own transactions. */
  paid(logs: readonly Log[]): void {
    const { db, journal } = this.deps;
    this.quietly(() => {
      for (const { args } of parseEventLogs({
        abi: taskRegistryAbi,
        eventName: "LeasePaid",
        logs: [...logs],
      })) {
        const { taskId, from, until, amount, fee } = args;
        const index = Number(args.index);
        const record = journal.find({ taskId, index });
        const gpus = record === undefined ? 0 : record.envelope.resources.gpus * record.envelope.workers;
        this.payments++;
        if (amount === 0n) continue;
        // After a chain reorganization the same period is paid again, so replace the earlier row.
        db.run(
          "INSERT OR REPLACE INTO payments VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)",
          ...[taskId, index, from, until, String(amount), String(fee)],
          ...[record?.consumer ?? "unknown", record === undefined ? "unknown" : leaseGpuModel(record), gpus],
        );
      }
    });
  }

  /** Records whether the node made an offer for a task or refused it. */
  answered(envelope: Envelope, refused: Refusal | undefined): void {
    this.record(envelope, refused === undefined ? "offered" : classifyRefusal(refused));
  }

  hired(envelope: Envelope): void {
    this.record(envelope, "taken");
  }

  private record({ image, resources, duration, inputBytes }: Envelope, outcome: OfferRequestOutcome): void {
    const { db, now } = this.deps;
    const at = Math.floor(now() / 1000);
    this.quietly(() => {
      const task = digestOf(canonicalJson({ image, resources, duration, inputBytes }));
      const changed = db.run(
        "UPDATE requests SET asked_at = ?, outcome = ? WHERE task = ? AND asked_at > ? AND outcome != 'taken'",
        ...[at, outcome, task, at - REQUEST_DEDUP_WINDOW_SECONDS],
      );
      if (changed > 0) return;
      db.run("INSERT INTO requests (task, asked_at, outcome) VALUES (?, ?, ?)", task, at, outcome);
      db.run("DELETE FROM requests WHERE id <= last_insert_rowid() - ?", MAX_STORED_REQUESTS);
    });
  }

  private quietly(write: () => void): void {
    try {
      write();
    } catch (error) {
      this.deps.onError(error);
    }
  }
}

/** Returns the name of a lease's GPU model, or `CPU` if it has no GPUs. */
export function leaseGpuModel({
  envelope: { resources },
  pools = [],
}: Pick<LeaseRecord, "envelope" | "pools">): string {
  if (resources.gpus === 0) return "CPU";
  const models = new Set(pools.map((pool) => pool.split("/")[0]));
  return [...models].filter(Boolean).join(" or ") || resources.gpuModel || "GPU";
}

function classifyRefusal({ reason, needs = "", has = "" }: Refusal): OfferRequestOutcome {
  const names = needs.replace(/ ?\d+GB\+/g, "");
  const [gpuModel = ""] = has.split(" ");
  const lacksMemory =
    reason === "gpu-model" && names !== needs && has !== "none" && isGpuWanted(names, { gpuModel });
  return lacksMemory ? "gpu-memory" : reason;
}
