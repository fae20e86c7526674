import type { DatabaseDefinition } from "../journal/tables.ts";

const schema = `
  -- One row for each payment to this node. since, until: the Unix times that it pays for. Amounts in token base units.
  CREATE TABLE payments (
    task_id TEXT NOT NULL,
    lease_index INTEGER NOT NULL,
    since INTEGER NOT NULL,
    until INTEGER NOT NULL,
    amount TEXT NOT NULL,
    fee TEXT NOT NULL,
    consumer TEXT NOT NULL,
    model TEXT NOT NULL,
    gpus INTEGER NOT NULL,
    PRIMARY KEY (task_id, lease_index, since)
  ) STRICT;
  CREATE INDEX payments_by_time ON payments (until);
  -- One row for each task that consumers asked about. task: a digest of its needs. outcome: see Outcome.
  CREATE TABLE requests (id INTEGER PRIMARY KEY, task TEXT NOT NULL, asked_at INTEGER NOT NULL, outcome TEXT NOT NULL) STRICT;
  CREATE INDEX requests_by_task ON requests (task, asked_at);
`;

/** The database of a node's payments and offer requests. It serves only reports: no lease depends on it. */
export const salesTables: DatabaseDefinition = {
  file: "sales.sqlite",
  schema,
  version: 1,
  synchronous: "NORMAL",
};

/**
 * The outcome of an offer request: `taken` (ordered), `offered` (but not ordered), `gpu-memory` (too little of it), or
 * another refusal reason.
 */
export type OfferRequestOutcome = string;
