/** The protocol between a controller and its user: the user sends requests, and gets back a report with the run records. */
import { DekuperError, type TaskSpec, tryParseJson } from "@dekuper/protocol";
import { type Address, bytesToString, concatBytes, type Hex, isAddress, isHash, stringToBytes } from "viem";
import { type MergePatch, patchBetween, withPatch } from "../../base/merge-patch.ts";
import { memorySink } from "../../data/sink.ts";
import { fetchCheckpoint } from "../../lease/resume/fetch-checkpoint.ts";
import { newerRecordError } from "../../model/record-format.ts";
import type { NodeLeaseRef } from "../../model/run.ts";
import type { Signer } from "../../transport/signer.ts";
import { withReportedHealth } from "../health/reported-health.ts";
import { isOpenRequest, ordersIn, type RunRecord, type RunRequest, runOf, stopRequestOf } from "../record.ts";
import { RUN_RECORD_FORMAT, recordText } from "../record-format.ts";
import { withOwnChoice } from "./trust.ts";

/** The port that the controller listens on in its pod. Only its consumer can connect to it. */
export const CONTROL_PORT = 7420;
/** The file in `CHECKPOINT_DIR` that holds the last report. The node snapshots it and restores it into the next pod. */
export const REPORT_FILE = "report.json";
/** Version 2 stores once what the specs of a sweep share. */
const REPORT_VERSION = 2;
export const MAX_REPORT_BYTES = 64 * 2 ** 20;

export interface ControllerReport {
  /** Unix time in milliseconds, by the controller's clock. */
  readonly at: number;
  readonly records: readonly RunRecord[];
  /** How many runs the controller has, of which an answer may leave some out. Default: the number of `records`. */
  readonly runs?: number | undefined;
  /** The address that gets the unspent money. Reports of release 0.3.0 lack it. */
  readonly refundTo?: Address | undefined;
  /** The encoded trust settings that the controller applies. Reports of releases up to 0.4.0 lack them. */
  readonly trust?: string | undefined;
}

/** Tells a controller that the user has replaced the keys `from` by `to`. */
export interface KeyRotation {
  readonly from: readonly Address[];
  readonly to: Address;
}

/** Requests to stop, extend or move runs, keyed by record id. */
export type ForwardedRequests = Readonly<Record<Hex, readonly RunRequest[]>> & {
  readonly rotation?: KeyRotation | undefined;
  /** The user's current trust settings, encoded. */
  readonly trust?: string | undefined;
  /** The `shortId` of each run that is closed on the user's machine, and needs no more news. */
  readonly closed?: readonly string[] | undefined;
  /** True if the user's machine has the group's record, and so knows its untouched members. */
  readonly hasGroup?: boolean | undefined;
};

export const shortId = (id: Hex): string => id.slice(2, 18);

/** Returns a controller's refund address after a rotation. A machine that has only older keys cannot change it back. */
export const refundAddressAfter = (current: Address, rotation: KeyRotation | undefined): Address =>
  rotation?.from.includes(current) && isAddress(rotation.to) ? rotation.to : current;

/** Serializes a record for a report, without its task and its secrets. Its spec is stored as its difference from `shared`. */
export function encodeReportedRecord(
  { task: _, secrets: __, run, ...record }: RunRecord,
  shared?: TaskSpec,
): string {
  const own = run && {
    ...run,
    ...(run.inputs && { inputs: withoutFiles(run.inputs) }),
    ...(shared && { spec: patchBetween(shared, run.spec) as unknown as TaskSpec }),
  };
  return recordText.encode({ ...record, run: own });
}

/** `records` come from `encodeReportedRecord`, with `spec` as what they share. */
export const encodeReport = (
  report: Omit<ControllerReport, "records"> & {
    readonly records: readonly string[];
    readonly spec?: TaskSpec | undefined;
  },
): string => JSON.stringify({ version: REPORT_VERSION, ...report });

function withSharedSpec(text: string, spec: unknown): string {
  if (typeof spec !== "object" || spec === null) return text;
  const record = tryParseJson<{ run?: { spec?: MergePatch } }>(text);
  if (!record?.run) return text;
  return JSON.stringify({ ...record, run: { ...record.run, spec: withPatch(spec, record.run.spec ?? {}) } });
}

const withoutFiles = <Inputs extends { readonly files?: unknown }>({ files: _, ...inputs }: Inputs) => inputs;

/** Throws `MESSAGE_INVALID`, `STATE_DAMAGED` or `VERSION_UNSUPPORTED`. */
export function decodeReport(text: string): ControllerReport {
  const {
    version,
    at,
    records: texts,
    runs,
    spec,
    refundTo,
    trust,
  } = tryParseJson<Record<string, unknown>>(text) ?? {};
  if (typeof version === "number" && version > REPORT_VERSION)
    throw newerRecordError(RUN_RECORD_FORMAT, undefined, "it is a controller's");
  if (typeof at !== "number" || !Array.isArray(texts)) throw unreadableReportError();
  const records = texts.map((one) => recordText.decode(withSharedSpec(`${one}`, spec)));
  // Validate the ids, because they are used as file names.
  for (const { id, run, trial } of records) {
    const former = (run?.former ?? []).map(({ taskId, index }) => (Number.isInteger(index) ? taskId : ""));
    const ids = [id, ...(run ? [run.taskId, ...former] : []), ...ordersIn({ run })];
    if (trial?.replica) ids.push(trial.sweepId as Hex);
    if (!ids.every((one) => typeof one === "string" && isHash(one))) throw unreadableReportError();
  }
  return {
    at,
    records,
    ...(Number.isSafeInteger(runs) && { runs: runs as number }),
    ...(typeof refundTo === "string" && isAddress(refundTo) && { refundTo }),
    ...(typeof trust === "string" && { trust }),
  };
}

const unreadableReportError = () =>
  new DekuperError("MESSAGE_INVALID", "The controller's report cannot be read.");

/**
 * Merges a controller's report of a run into the local record. The task, secrets, paths and delivery state stay local.
 * Requests that the controller has not seen are kept, as are answers that it has forgotten.
 */
export function withReport(record: RunRecord, reported: RunRecord): RunRecord {
  const { run, pending, isPreparing, vacancies, saved, end, isClosed } = reported;
  const { deliver: _, ...retries } = reported.retries;
  const own = new Map(record.wishes.map((request) => [request.id, request]));
  const theirs = reported.wishes.map((request) => {
    const known = own.get(request.id);
    own.delete(request.id);
    return known === undefined || isOpenRequest(known) ? request : known;
  });
  const merged = {
    ...record,
    run,
    pending,
    isPreparing,
    vacancies,
    ...(reported.verdicts && { verdicts: { ...reported.verdicts, ...record.verdicts } }),
    saved,
    retries,
    isClosed,
    budget: record.budget ?? reported.budget,
    managedBucket: record.managedBucket ?? reported.managedBucket,
    foreign: run === undefined ? record.foreign : undefined,
    end: end ?? (runOf(record) && record.isDelivered ? record.end : undefined),
    wishes: [...theirs, ...own.values()],
  };
  return withReportedHealth(merged, reported);
}

/** Tells whether a controller that restarts from this record has no order in flight for the run, and will send none. */
export const acknowledgesStop = (saved: RunRecord): boolean =>
  saved.isClosed === true ||
  saved.wishes.some((request) => request.kind === "stop" && !isOpenRequest(request)) ||
  (stopRequestOf(saved) !== undefined && saved.pending === undefined && saved.unsureUntil === undefined);

/** Like `withReport`, for one of the user's machines. No report can settle or postpone a stop that it has recorded. */
export function withControllerReport(
  record: RunRecord,
  reported: RunRecord,
  isAcknowledged: boolean,
): RunRecord {
  const merged = withOwnChoice(withReport(record, reported));
  const own = record.wishes.filter((request) => request.kind === "stop" && !request.isRelayed);
  const wishes = merged.wishes.map(
    (request) => own.find(({ id }) => id === request.id) ?? asRelayed(request),
  );
  const isOwnRetry = ([key]: [string, unknown]): boolean => own.some(({ id }) => key === `wish ${id}`);
  const retries = Object.fromEntries([
    ...Object.entries(merged.retries).filter((retry) => !isOwnRetry(retry)),
    ...Object.entries(record.retries).filter(isOwnRetry),
  ]);
  const mayOrderAgain = stopRequestOf(merged) !== undefined && !isAcknowledged;
  return { ...merged, wishes, retries, isClosed: mayOrderAgain ? undefined : merged.isClosed };
}

/** A reported move never admits strangers, because this machine would carry it out after a takeover. */
function asRelayed(request: RunRequest): RunRequest {
  if (request.kind === "stop") return { ...request, isRelayed: true };
  return request.kind === "move" && request.trust ? { ...request, trust: undefined } : request;
}

/** Adds the requests that the record does not have yet. */
export function withRequests(record: RunRecord, wishes: readonly RunRequest[] = []): RunRecord {
  const news = wishes.filter(({ id }) => !record.wishes.some((request) => request.id === id));
  return news.length === 0 ? record : { ...record, wishes: [...record.wishes, ...news] };
}

/** Sends requests to a controller and returns its report. Throws the same errors as `links.dial`. */
export async function askController(
  { links }: Pick<Signer, "links">,
  { node, taskId, index }: NodeLeaseRef,
  wishes: ForwardedRequests,
  signal: AbortSignal,
): Promise<ControllerReport> {
  const session = await links.dial(node, { taskId, index, rank: 0, port: CONTROL_PORT }, signal);
  const close = (): void => session.close();
  signal.addEventListener("abort", close);
  try {
    await session.write(stringToBytes(JSON.stringify(wishes)));
    await session.end();
    const pieces: Uint8Array[] = [];
    let size = 0;
    for await (const piece of session.pieces()) {
      if ("exitCode" in piece || piece.bytes.length === 0) break;
      size += piece.bytes.length;
      if (size > MAX_REPORT_BYTES) throw unreadableReportError();
      pieces.push(piece.bytes.slice());
    }
    return decodeReport(bytesToString(concatBytes(pieces)));
  } finally {
    signal.removeEventListener("abort", close);
    close();
  }
}

/** Fetches the report in the node's last snapshot, even after the controller has ended. Throws as `fetchCheckpoint` does. */
export async function fetchSavedReport(
  { links, key }: Pick<Signer, "links" | "key">,
  lease: NodeLeaseRef,
  signal: AbortSignal,
): Promise<ControllerReport> {
  const sink = memorySink();
  const expect = (bytes: number): void => {
    if (bytes > 2 * MAX_REPORT_BYTES) throw unreadableReportError();
  };
  const run = { taskId: lease.taskId, leases: [lease] };
  await fetchCheckpoint({ links, key, run, sink: { ...sink, expect }, signal });
  return decodeReport(bytesToString(sink.files.get(REPORT_FILE) ?? new Uint8Array()));
}
