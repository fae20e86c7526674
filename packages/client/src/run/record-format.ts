import { damagedRecordError, decodeRecord, encodeRecord, type RecordFormat } from "../model/record-format.ts";
import { fromStoredRun, type StoredRun, toStoredRun } from "../model/stored-run.ts";
import { withGatheredBudget } from "./older-formats/scattered-budget.ts";
import type { PendingOrder, RecordedRun, RunRecord } from "./record.ts";

export interface StoredRecord extends Omit<RunRecord, "run" | "pending"> {
  readonly run?: StoredRun | undefined;
  readonly pending?: (Omit<PendingOrder, "before"> & { readonly before?: StoredRun | undefined }) | undefined;
}

export const RUN_RECORD_FORMAT: RecordFormat<StoredRecord> = {
  name: "run record",
  version: 1,
  fields: {
    id: "string",
    revision: "number",
    phase: "string",
    consumer: "string",
    parent: "string?",
    controller: "object?",
    managedBucket: "object?",
    unsureUntil: "number?",
    name: "string",
    createdAt: "number",
    origin: "object",
    trial: "object?",
    task: "object?",
    secrets: "string?",
    secretsSalt: "string?",
    terms: "object?",
    budget: "object?",
    heldBy: "array?",
    exposures: "array?",
    resumes: "string?",
    reuses: "string?",
    round: "number?",
    run: "object?",
    foreign: "object?",
    pending: "object?",
    isPreparing: "boolean?",
    vacancies: "object",
    verdicts: "object?",
    wishes: "array",
    retries: "object",
    saved: "object?",
    conditions: "array?",
    copies: "array?",
    log: "array?",
    folder: "string?",
    end: "object?",
    isDelivered: "boolean?",
    exportedCheckpoints: "array?",
    inventory: "object?",
    warmUntil: "number?",
    isClosed: "boolean?",
    deletion: "object?",
  },
};

/** The functions that order a run return it with a copy of its budget. */
const storedRunOf = (run: RecordedRun): StoredRun => toStoredRun({ ...run, budget: undefined });

export function toStored({ run, pending, ...record }: RunRecord): StoredRecord {
  const before = pending?.before && storedRunOf(pending.before);
  return { ...record, run: run && storedRunOf(run), pending: pending && { ...pending, before } };
}

/** @throws `VERSION_UNSUPPORTED`, `STATE_DAMAGED` */
export function fromStored({ run, pending, ...record }: StoredRecord, path?: string): RunRecord {
  if (run !== undefined && !(Array.isArray(run.leases) && Array.isArray(run.orders)))
    throw damagedRecordError(RUN_RECORD_FORMAT, path, "run is not valid");
  if (record.budget !== undefined && !/^\d+$/.test(record.budget.amount))
    throw damagedRecordError(RUN_RECORD_FORMAT, path, "budget is not valid");
  const before = pending?.before && fromStoredRun(pending.before, path);
  return withGatheredBudget({
    ...record,
    run: run && fromStoredRun(run, path),
    pending: pending && { ...pending, before },
  });
}

/** Converts a run record to and from text, for stores that have no files. `decode` throws as `fromStored` does. */
export const recordText = {
  encode: (record: RunRecord): string => encodeRecord(RUN_RECORD_FORMAT, toStored(record)).text,
  decode: (text: string): RunRecord => fromStored(decodeRecord(RUN_RECORD_FORMAT, text)),
};
