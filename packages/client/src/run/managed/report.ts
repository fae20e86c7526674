/** What a controller and its user tell each other: wishes one way, and the records of its runs the other. */
import { DekuperError, tryParseJson } from "@dekuper/protocol";
import { bytesToString, concatBytes, type Hex, isHash, stringToBytes } from "viem";
import { memorySink } from "../../data/sink.ts";
import { fetchCheckpoint } from "../../lease/resume/fetch-checkpoint.ts";
import { newerRecord } from "../../model/record-format.ts";
import type { LeaseAt } from "../../model/run.ts";
import type { Signer } from "../../transport/signer.ts";
import { isOpen, ordersIn, type RunRecord, type RunRequest, runOf } from "../record.ts";
import { RECORD, recordText } from "../record-format.ts";

/** The controller answers at this port of its pod, which only its consumer can dial. */
export const CONTROL_PORT = 7420;
/** Its last report, in its `CHECKPOINT_DIR`. The node copies that, and gives it to the next pod. */
export const REPORT_FILE = "report.json";
export const MAX_REPORT_BYTES = 64 * 2 ** 20;

export interface Report {
  /** The controller's Unix time, milliseconds. */
  readonly at: number;
  readonly records: readonly RunRecord[];
}

/** By the id of their record. */
export type ForwardedRequests = Readonly<Record<Hex, readonly RunRequest[]>>;

/** A report has no task and no secrets. */
export function encodeReport({ at, records }: Report): string {
  const texts = records.map(({ task: _, secrets: __, run, ...record }) =>
    recordText.encode({ ...record, run: run?.inputs ? { ...run, inputs: withoutFiles(run.inputs) } : run }),
  );
  return JSON.stringify({ version: 1, at, records: texts });
}

const withoutFiles = <Inputs extends { readonly files?: unknown }>({ files: _, ...inputs }: Inputs) => inputs;

/** Throws `MESSAGE_INVALID`, `STATE_DAMAGED` or `VERSION_UNSUPPORTED`. */
export function decodeReport(text: string): Report {
  const { version, at, records: texts } = tryParseJson<Record<string, unknown>>(text) ?? {};
  if (typeof version === "number" && version > 1)
    throw newerRecord(RECORD, undefined, "it is a controller's");
  if (typeof at !== "number" || !Array.isArray(texts)) throw unreadable();
  const records = texts.map((one) => recordText.decode(`${one}`));
  // These become the names of files.
  for (const { id, run } of records) {
    const former = (run?.former ?? []).map(({ taskId, index }) => (Number.isInteger(index) ? taskId : ""));
    const ids = [id, ...(run ? [run.taskId, ...former] : []), ...ordersIn({ run })];
    if (!ids.every((one) => typeof one === "string" && isHash(one))) throw unreadable();
  }
  return { at, records };
}

const unreadable = () => new DekuperError("MESSAGE_INVALID", "The controller's report cannot be read.");

/**
 * Returns a record with what a controller says of its run. The task, the secrets, the paths and the delivery are each machine's own.
 * A wish that the controller lacks stays, and so does an answer that it has forgotten.
 */
export function withReport(record: RunRecord, reported: RunRecord): RunRecord {
  const { run, pending, isPreparing, vacancies, saved, diskProblem, end, isClosed } = reported;
  const { deliver: _, ...retries } = reported.retries;
  const own = new Map(record.wishes.map((request) => [request.id, request]));
  const theirs = reported.wishes.map((request) => {
    const known = own.get(request.id);
    own.delete(request.id);
    return known === undefined || isOpen(known) ? request : known;
  });
  return {
    ...record,
    run,
    pending,
    isPreparing,
    vacancies,
    saved,
    diskProblem,
    retries,
    isClosed,
    foreign: run === undefined ? record.foreign : undefined,
    end: end ?? (runOf(record) && record.isDelivered ? record.end : undefined),
    wishes: [...theirs, ...own.values()],
  };
}

/** Returns a record with the wishes that it does not know yet. */
export function withRequests(record: RunRecord, wishes: readonly RunRequest[] = []): RunRecord {
  const news = wishes.filter(({ id }) => !record.wishes.some((request) => request.id === id));
  return news.length === 0 ? record : { ...record, wishes: [...record.wishes, ...news] };
}

/** Gives a controller the wishes, and returns its report. Throws as `links.dial` does. */
export async function askController(
  { links }: Pick<Signer, "links">,
  { node, taskId, index }: LeaseAt,
  wishes: ForwardedRequests,
  signal: AbortSignal,
): Promise<Report> {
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
      if (size > MAX_REPORT_BYTES) throw unreadable();
      pieces.push(piece.bytes.slice());
    }
    return decodeReport(bytesToString(concatBytes(pieces)));
  } finally {
    signal.removeEventListener("abort", close);
    close();
  }
}

/** Returns the last report that the controller's node has copied, also after its end. Throws as `fetchCheckpoint` does. */
export async function copiedReport(
  { links, key }: Pick<Signer, "links" | "key">,
  lease: LeaseAt,
  signal: AbortSignal,
): Promise<Report> {
  const sink = memorySink();
  const expect = (bytes: number): void => {
    if (bytes > 2 * MAX_REPORT_BYTES) throw unreadable();
  };
  const run = { taskId: lease.taskId, leases: [lease] };
  await fetchCheckpoint({ links, key, run, sink: { ...sink, expect }, signal });
  return decodeReport(bytesToString(sink.files.get(REPORT_FILE) ?? new Uint8Array()));
}
