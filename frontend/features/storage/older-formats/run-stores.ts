/**
 * Dekuper versions up to 0.2.0 spread each run's data over several stores. This module converts that data into run records
 * when it is read. The old data stays until its run is deleted, so it serves as its own backup.
 */

import { decodeRun, newRecord, type RunRecord } from "@dekuper/client/internal/run-records";
import { describeEnd, endKindOf, type Run } from "@dekuper/client/internal/runs";
import { isUnreadableRecord } from "@dekuper/client/internal/storage";
import type { TrialValues } from "@dekuper/client/internal/tasks";
import { DekuperError, type EndReason, type ResultStatement, tryParseJson } from "@dekuper/protocol";
import { type Address, type Hex, sha256, stringToBytes } from "viem";
import { browserStore } from "../browser-store.ts";
import { readText } from "../kept-text.ts";

/** The order that Dekuper 0.2.0 stored when the user clicked Run. */
interface LegacyOrder {
  /** The order's id, such as `order-mjq3k1x2`. */
  readonly id: string;
  readonly consumer: Address;
  readonly registry: Address;
  readonly name: string;
  /** The hash that identifies the order's encrypted draft. */
  readonly draft: Hex;
  readonly trial?: { readonly sweep: string; readonly number: number; readonly values: TrialValues };
  readonly ratePerHour: bigint;
  readonly state: "open" | "ordered" | "failed" | "cancelled";
  /** The task's id on the chain, recorded before the order's transaction was sent. */
  readonly taskId?: Hex;
  readonly error?: Pick<DekuperError, "code" | "message" | "hint">;
  /** When the order was last updated, in Unix milliseconds. */
  readonly touchedAt: number;
}

const legacyRunStore = browserStore<string>("runs");
const legacyOrderStore = browserStore<LegacyOrder>("drafts");
const resultStatementStore = browserStore<ResultStatement>("endings");
const historyStore = browserStore<unknown>("histories");

const recordIdOf = ({ id, taskId }: LegacyOrder): Hex => taskId ?? sha256(stringToBytes(id));

/** Returns the id of the run record that corresponds to an order from Dekuper 0.2.0. */
export async function recordIdOfOrder(id: string): Promise<Hex | undefined> {
  const order = await legacyOrderStore.get(id);
  return order && recordIdOf(order);
}

/** Converts all legacy runs and orders into run records. An unreadable run yields an error instead of a record. */
export async function readLegacyRecords(registry: Address): Promise<(RunRecord | Error)[]> {
  const all = await legacyOrderStore.startingWith("order-");
  const byTask = new Map(all.map((order) => [order.taskId, order]));
  const ordered = (await legacyRunStore.all()).map(async (text) => {
    try {
      const run = decodeRun(text);
      if (run !== undefined) return await recordOfRun(run, byTask.get(run.taskId));
      return new DekuperError("STATE_DAMAGED", "A run record in this browser is damaged.");
    } catch (error) {
      if (!isUnreadableRecord(error)) throw error;
      return error;
    }
  });
  const unordered = all.filter((order) => order.registry === registry && order.taskId === undefined);
  return [...(await Promise.all(ordered)), ...unordered.map(recordOfOrder)];
}

/** Erases the run and the order behind a record. Call it once the record itself is stored. */
export async function eraseLegacyRecord(id: Hex): Promise<void> {
  await legacyRunStore.delete(id);
  for (const order of await legacyOrderStore.startingWith("order-"))
    if (recordIdOf(order) === id) await legacyOrderStore.delete(order.id);
}

/** Returns why a run was stopped, if an older Dekuper version recorded the reason in this browser. */
export function legacyEndReasonOf(taskId: Hex): EndReason | undefined {
  // Each poll asks about every order, and a failed parse costs a stack trace.
  const { reason, by } = tryParseJson<Partial<EndReason>>(readText(`dekuper.ended.${taskId}`) ?? "{}") ?? {};
  return typeof reason === "string" ? { reason, ...(typeof by === "string" && { by }) } : undefined;
}

/**
 * Converts a stop recorded by an older Dekuper version into a pending stop request. Those versions recorded a stop before
 * sending it, and never retried it.
 */
export function legacyStopRequestOf(taskId: Hex): Pick<RunRecord, "wishes"> | undefined {
  const why = legacyEndReasonOf(taskId);
  if (why?.reason !== "requested") return undefined;
  return { wishes: [{ id: `released ${taskId}`, kind: "stop", now: false, why }] };
}

function recordFieldsOf(order: LegacyOrder): Partial<RunRecord> {
  const { name, draft, trial, state, ratePerHour, touchedAt } = order;
  const project = trial ? name.replace(/-\d+$/, "") : name;
  return {
    createdAt: touchedAt,
    origin: { draft, project },
    trial: trial && { ...trial, sweepId: trial.sweep, sweep: project },
    terms: state === "ordered" ? undefined : { waits: true, ratePerHour: ratePerHour.toString() },
  };
}

function recordOfOrder(order: LegacyOrder): RunRecord {
  const { consumer, name, state, error, touchedAt } = order;
  const at = Math.floor(touchedAt / 1000);
  const end: RunRecord["end"] = error
    ? { kind: "not-ordered", words: error.message, error: { ...error, details: {}, retryable: false }, at }
    : { kind: "cancelled", words: "", at };
  const isClosed = state !== "open" || error !== undefined;
  const known = { id: recordIdOf(order), consumer, name, createdAt: touchedAt };
  return newRecord({ ...known, ...recordFieldsOf(order), ...(isClosed && { end, isClosed }) });
}

async function recordOfRun(run: Run, order: LegacyOrder | undefined): Promise<RunRecord> {
  const { taskId, consumer, spec, leases } = run;
  const lease = leases[0] as Run["leases"][0];
  const [statement, ...told] = await Promise.all([
    resultStatementStore.get(taskId),
    ...["ended", "failed"].map((event) => historyStore.get(`told ${event} ${taskId}`)),
  ]);
  const ended = legacyEndReasonOf(taskId);
  const status = { result: statement && { statement }, ended };
  const end: RunRecord["end"] = statement
    ? { kind: endKindOf(status), words: describeEnd(status), outcome: statement.outcome, ended, at: 0 }
    : { kind: "unknown", words: "", at: 0 };
  return newRecord({
    id: taskId,
    budget: run.budget === undefined ? undefined : { amount: `${run.budget}` },
    consumer,
    name: spec.name,
    createdAt: lease.orderBefore * 1000,
    run,
    ...(order && recordFieldsOf(order)),
    ...(order?.state === "open" && { pending: { kind: "first", lease } }),
    ...(statement !== undefined || told.some(Boolean)
      ? { end, isClosed: true }
      : legacyStopRequestOf(taskId)),
  });
}
