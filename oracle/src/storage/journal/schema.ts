import type { DatabaseDefinition } from "./tables.ts";

const schema = `
  CREATE TABLE meta (key TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT;

  -- One row for each lease that a consumer had prepared. facts: what happened since, as JSON.
  CREATE TABLE leases (
    task_id TEXT NOT NULL,
    lease_index INTEGER NOT NULL,
    consumer TEXT NOT NULL,
    terms TEXT NOT NULL,
    facts TEXT NOT NULL,
    sealed_key TEXT,
    created_at INTEGER NOT NULL,
    over_at INTEGER,
    PRIMARY KEY (task_id, lease_index)
  ) STRICT;
  CREATE INDEX leases_by_consumer ON leases (consumer);
  CREATE INDEX leases_live ON leases (created_at) WHERE over_at IS NULL;
  -- The sealed parts of leases, as releases up to 0.2.0 have left them. The daemon moves them to pins at its start.
  CREATE TABLE lease_parts (
    digest TEXT NOT NULL,
    kind TEXT NOT NULL,
    holder TEXT NOT NULL,
    task_id TEXT NOT NULL,
    lease_index INTEGER NOT NULL,
    was_read INTEGER NOT NULL DEFAULT 0,
    PRIMARY KEY (task_id, lease_index, kind, holder, digest),
    FOREIGN KEY (task_id, lease_index) REFERENCES leases ON DELETE CASCADE
  ) STRICT, WITHOUT ROWID;
  CREATE INDEX lease_parts_by_digest ON lease_parts (digest);
  -- The transaction queue: written before anything is sent.
  CREATE TABLE transactions (
    id INTEGER PRIMARY KEY,
    purpose TEXT NOT NULL,
    nonce INTEGER NOT NULL,
    target TEXT NOT NULL,
    data TEXT NOT NULL,
    gas TEXT NOT NULL,
    state TEXT NOT NULL,
    is_settled INTEGER NOT NULL DEFAULT 0,
    created_at INTEGER NOT NULL,
    block INTEGER,
    cost TEXT
  ) STRICT;
  CREATE INDEX transactions_by_purpose ON transactions (purpose);
  CREATE INDEX transactions_by_nonce ON transactions (nonce);
  CREATE INDEX transactions_by_time ON transactions (created_at);
  CREATE INDEX transactions_unsettled ON transactions (state) WHERE is_settled = 0;
  CREATE TABLE sends (
    hash TEXT PRIMARY KEY,
    transaction_id INTEGER NOT NULL REFERENCES transactions (id),
    raw TEXT NOT NULL,
    max_fee TEXT NOT NULL,
    tip TEXT NOT NULL,
    sent_at INTEGER NOT NULL
  ) STRICT;
  CREATE INDEX sends_by_transaction ON sends (transaction_id);
`;

/** The definition of the journal, the daemon's state database of leases and transactions. */
export const journal: DatabaseDefinition = {
  file: "oracle.sqlite",
  schema,
  version: 3,
  synchronous: "FULL",
  // This migration only raises the version, to lock out older daemons: they ignore pins and would delete pinned chunks.
  migrations: { 3: "SELECT 1" },
};
