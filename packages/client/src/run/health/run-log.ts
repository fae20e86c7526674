/**
 * A run's log of decisions and errors, for bug reports.
 *
 * It is part of the record. Each decision changes the record, so its entry is derived from that change and saved in the same write,
 * whichever process made it.
 */

import { leaseKey } from "../../model/run.ts";
import type { RunLogEntry, RunRecord, RunRequest } from "../record.ts";
import { isAwaitingRun } from "../waiting.ts";

export const MAX_LOG_ENTRIES = 120;
/** A full log keeps its first entries, which show how the run began. */
const FIRST_ENTRIES = 20;
const MAX_ENTRY_LENGTH = 300;
const OMISSION = "Entries were dropped here, to limit the log's size.";

/** Adds the entries that the log lacks. They must be free of secrets. */
export function withLogEntries(record: RunRecord, entries: readonly RunLogEntry[]): RunRecord {
  if (entries.length === 0) return record;
  const added = entries.map(({ at, message }) => ({ at, message: message.slice(0, MAX_ENTRY_LENGTH) }));
  const unique = new Map(
    [...(record.log ?? []), ...added].map((entry) => [`${entry.at} ${entry.message}`, entry]),
  );
  const log = [...unique.values()].sort((one, other) => one.at - other.at);
  const excess = log.length - MAX_LOG_ENTRIES;
  if (excess > 0)
    log.splice(FIRST_ENTRIES, excess + 1, { at: log[FIRST_ENTRIES]?.at ?? 0, message: OMISSION });
  return { ...record, log };
}

/** Describes the decisions and errors that changed one revision of a record into the next. */
export function describeChanges(before: RunRecord | undefined, after: RunRecord): string[] {
  const { pending, end, run, controller } = after;
  const providerOf = (key: string): string =>
    `${run?.leases.find((lease) => leaseKey(lease) === key)?.provider ?? "a provider"} (order ${key.slice(0, 10)})`;
  const settled = pending === undefined ? before?.pending?.lease.taskId : undefined;
  return [
    ...after.wishes.map((request) =>
      describeRequest(
        before?.wishes.find(({ id }) => id === request.id),
        request,
      ),
    ),
    ...Object.entries(after.vacancies).map(
      ([key, { kind }]) => !before?.vacancies[key] && `Decided to leave ${providerOf(key)}: ${kind}.`,
    ),
    pending && !before?.pending && `Ordering from ${providerOf(leaseKey(pending.lease))}: ${pending.kind}.`,
    settled &&
      `Order ${settled.slice(0, 10)} ${run?.leases.some(({ taskId }) => taskId === settled) ? "is confirmed" : "was abandoned"}.`,
    ...Object.entries(after.retries).map(([key, { error, againAt, tries }]) => {
      const known = before?.retries[key];
      const isRepeat =
        known?.error.message === error.message && (againAt !== undefined || known.tries === tries);
      if (isAwaitingRun(error)) return !isRepeat && error.message;
      const [kind, id] = key.split(" ");
      const step = after.wishes.find((request) => request.id === id)?.kind ?? kind;
      return (
        !isRepeat &&
        `${error.code}: The step "${step}" ${againAt ? "failed" : "was given up"}: ${error.message}`
      );
    }),
    controller?.goneAt !== before?.controller?.goneAt && "The controller is gone.",
    end && !before?.end && `The run has ended (${end.kind}). ${end.words}`,
    after.isDelivered && !before?.isDelivered && "Delivered the result.",
    after.phase !== before?.phase && `Phase: ${after.phase}.`,
  ].filter((message) => typeof message === "string");
}

function describeRequest(before: RunRequest | undefined, request: RunRequest): string | undefined {
  const { kind, settledAt, refusal } = request;
  if (before !== undefined) {
    if (settledAt === before.settledAt) return undefined;
    return `The request to ${kind} ${refusal ? `was refused: ${refusal.message}` : "is settled."}`;
  }
  if (kind === "stop") return `Asked to stop${request.now ? " immediately" : ""}: ${request.why.reason}.`;
  return kind === "extend"
    ? `Asked to extend by ${request.seconds} s.`
    : `Asked to move site ${request.site}.`;
}
