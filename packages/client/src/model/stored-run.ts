import { isDekuperError, orderSchema, type TaskSpec, taskSpecSchema } from "@dekuper/protocol";
import { readSaveFormat, type StoredSaveFormat, writeSaveFormat } from "./older-formats/save-format.ts";
import {
  damagedRecordError,
  decodeRecord,
  encodeRecord,
  newerRecordError,
  type RecordFormat,
} from "./record-format.ts";
import type { OrderedLease, Run, RunStore } from "./run.ts";

/** The fields of a run record that are validated. Any others are passed through unchanged. */
export interface StoredRun
  extends Pick<
    Run,
    | "taskId"
    | "orders"
    | "consumer"
    | "order"
    | "spec"
    | "sizing"
    | "inputs"
    | "secrets"
    | "choice"
    | "round"
    | "former"
    | "rerun"
    | "handOver"
    | "specDigest"
  > {
  readonly leases: readonly (Omit<OrderedLease, "ratePerHour"> &
    StoredSaveFormat & { readonly ratePerHour: string })[];
  readonly budget?: string | undefined;
  /** The spec's `needs`, which releases up to 0.6.0 stored apart from it. */
  readonly specNeeds?: TaskSpec["needs"];
}

export const STORED_RUN_FORMAT: RecordFormat<StoredRun> = {
  name: "run record",
  version: 2,
  fields: {
    taskId: "string",
    leases: "array",
    orders: "array",
    consumer: "string",
    order: "object",
    spec: "object",
    specNeeds: "array?",
    sizing: "object?",
    inputs: "object?",
    secrets: "array?",
    choice: "object?",
    budget: "string?",
    round: "number?",
    former: "array?",
    rerun: "object?",
    handOver: "object?",
    specDigest: "string?",
  },
};

/** Encodes a run as text for a store. */
export function encodeRun(run: Run): string {
  return encodeRecord(STORED_RUN_FORMAT, toStoredRun(run)).text;
}

/**
 * Decodes the output of `encodeRun`, preserving fields added by a later release. Returns undefined if it is corrupt.
 * @throws `VERSION_UNSUPPORTED` for a version that this release cannot read
 */
export function decodeRun(text: string): Run | undefined {
  try {
    return fromStoredRun(decodeRecord(STORED_RUN_FORMAT, text));
  } catch (error) {
    if (isDekuperError(error, "STATE_DAMAGED")) return undefined;
    throw error;
  }
}

/** A run store whose `readable` skips records that this release cannot read, whereas `load` and `all` throw on them. */
export interface ListableRuns extends RunStore {
  readable(): Promise<Run[]>;
}

/**
 * Returns a store's runs, skipping records from a newer release so that the user can always list and stop runs. Use `all`
 * instead when deciding whether to place an order.
 */
export function readableRuns(store: Pick<RunStore, "all"> & Partial<ListableRuns>): Promise<Run[]> {
  return store.readable?.() ?? store.all();
}

export function toStoredRun({ leases, budget, ...run }: Run): StoredRun {
  return {
    ...run,
    leases: leases.map((lease) => ({ ...writeSaveFormat(lease), ratePerHour: lease.ratePerHour.toString() })),
    ...(budget !== undefined && { budget: budget.toString() }),
  };
}

/**
 * Validates a stored record and converts it to a run.
 * @throws `VERSION_UNSUPPORTED`, `STATE_DAMAGED`
 */
export function fromStoredRun({ specNeeds, budget, ...record }: StoredRun, path?: string): Run {
  const spec = specNeeds === undefined ? record.spec : { ...record.spec, needs: specNeeds };
  // Use the schemas only to validate, because their output would drop unknown fields.
  for (const [name, { error }] of [
    ["order", orderSchema.safeParse(record.order)],
    ["spec", taskSpecSchema.safeParse(spec)],
  ] as const) {
    const issues = error?.issues.filter(({ code }) => code !== "unrecognized_keys") ?? [];
    const fieldOf = (issue: (typeof issues)[number]) => [name, ...issue.path].join(".");
    const unknown = issues.find(
      ({ code, path }) => code === "invalid_value" && isPresent(record[name], path),
    );
    if (unknown)
      throw newerRecordError(
        STORED_RUN_FORMAT,
        path,
        `${fieldOf(unknown)} has a value that this one does not know`,
      );
    if (issues[0]) throw damagedRecordError(STORED_RUN_FORMAT, path, `${fieldOf(issues[0])} is not valid`);
  }
  if (record.leases.length === 0 || !record.leases.every(isLease))
    throw damagedRecordError(STORED_RUN_FORMAT, path, "leases is not valid");
  const leases = record.leases.map((lease) => ({
    ...readSaveFormat(lease),
    ratePerHour: BigInt(lease.ratePerHour),
  }));
  if (budget === undefined) return { ...record, spec, leases };
  if (!/^\d+$/.test(budget)) throw damagedRecordError(STORED_RUN_FORMAT, path, "budget is not valid");
  return { ...record, spec, leases, budget: BigInt(budget) };
}

function isPresent(value: unknown, path: readonly PropertyKey[]): boolean {
  return (
    path.reduce((inner, key) => (inner as Record<PropertyKey, unknown> | undefined)?.[key], value) !==
    undefined
  );
}

function isLease(lease: StoredRun["leases"][number] | null): boolean {
  return (
    typeof lease?.taskId === "string" &&
    typeof lease.node === "string" &&
    Number.isInteger(lease.index) &&
    /^\d+$/.test(lease.ratePerHour)
  );
}
