import { existsSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { KEPT_SECONDS, type LeaseRef, PROTOCOL } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { journal } from "../journal/schema.ts";
import { volumeTables } from "../volumes/volume-store.ts";

export interface HeldRun {
  readonly taskId: Hex;
  readonly consumer: Address;
}

/** What consumers would lose with a node's state folder. */
export interface Holdings {
  /** Ordered runs that still have their machines. */
  readonly runs: readonly HeldRun[];
  /** Results that nobody has fetched. */
  readonly results: readonly HeldRun[];
  /** Named volumes, each with the run that saved it last. Their names are encrypted. */
  readonly volumes: readonly (HeldRun & { readonly bytes: number })[];
}

const COLUMNS = "task_id AS taskId, consumer";
const hasStep = (step: string): string => `'${step}' IN (SELECT value FROM json_each(facts, '$.steps'))`;
const HAS_MACHINES = `over_at IS NULL AND ${hasStep("hired")} AND NOT ${hasStep("torn_down")}`;

/** Reads them whether the daemon runs or not. It migrates nothing, because the daemon may be older. `now` is in milliseconds. */
export function readHoldings(stateDir: string, now = Date.now()): Holdings {
  const leases = (condition: string, ...values: number[]) =>
    query<HeldRun>(
      join(stateDir, journal.file),
      `SELECT ${COLUMNS} FROM leases WHERE ${condition} ORDER BY created_at`,
      values,
    );
  return {
    runs: leases(HAS_MACHINES),
    results: leases(
      "(over_at IS NULL OR over_at >= ?) AND facts ->> 'result' IS NOT NULL AND facts ->> 'fetchedAt' IS NULL",
      now - KEPT_SECONDS * 1000,
    ),
    volumes: query(
      join(stateDir, volumeTables.file),
      `SELECT ${COLUMNS}, bytes FROM volumes WHERE is_named AND saved_at > 0 ORDER BY saved_at`,
      [],
    ),
  };
}

/** Like `readHoldings`, for the runs of another protocol number that have not ended, or that keep their machines. */
export function readRunsOfOtherProtocols(stateDir: string): (HeldRun & LeaseRef)[] {
  return query(
    join(stateDir, journal.file),
    `SELECT ${COLUMNS}, lease_index AS "index" FROM leases WHERE ${HAS_MACHINES} AND terms ->> 'protocol' IS NOT ?
     AND (facts ->> 'keepsUntil' IS NOT NULL OR coalesce(facts ->> 'result', facts ->> 'left') IS NULL)
     ORDER BY created_at`,
    [PROTOCOL],
  );
}

function query<Found>(path: string, sql: string, values: readonly number[]): Found[] {
  if (!existsSync(path)) return [];
  const db = new DatabaseSync(path, { readOnly: true, timeout: 5_000 });
  try {
    const hasTables = db.prepare("PRAGMA user_version").get()?.user_version !== 0;
    return hasTables
      ? db
          .prepare(sql)
          .all(...values)
          .map((row) => ({ ...row }) as Found)
      : [];
  } finally {
    db.close();
  }
}
