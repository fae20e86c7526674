/** Takes conditions, copies and log entries from a controller's report. Its provider could write anything there, and terminals print them. */

import { printable } from "../../data/layout.ts";
import type { Condition } from "../../model/conditions.ts";
import type { RunRecord } from "../record.ts";
import { MAX_LOG_ENTRIES, withLogEntries } from "./run-log.ts";

const isTime = (value: unknown): boolean => typeof value === "number" && value >= 0 && value < 2 ** 32;

function checked(condition: Condition | undefined): Condition | undefined {
  if (!condition || !isTime(condition.since)) return undefined;
  const { type, code, message, remedy, lease = "" } = condition;
  const { node = "", reason = "", endorser = "", secrets = [] } = condition.trust ?? {};
  if (!Array.isArray(secrets)) return undefined;
  const texts = [type, code, message, remedy, lease, node, reason, endorser, ...secrets];
  if (texts.some((text) => typeof text !== "string")) return undefined;
  return { ...condition, message: printable(message), remedy: printable(remedy) };
}

export function withReportedHealth(
  record: RunRecord,
  { conditions, copies, log = [] }: RunRecord,
): RunRecord {
  const entries = log
    .slice(-MAX_LOG_ENTRIES)
    .filter((entry) => isTime(entry?.at) && typeof entry.message === "string")
    .map(({ at, message }) => ({ at, message: printable(message) }));
  const retries = Object.entries(record.retries).map(([key, retry]) => [
    key,
    retry.condition === undefined ? retry : { ...retry, condition: checked(retry.condition) },
  ]);
  return {
    ...withLogEntries(record, entries),
    retries: Object.fromEntries(retries),
    conditions: conditions?.flatMap((condition) => checked(condition) ?? []),
    copies: copies?.filter((copy) => isTime(copy?.takenAt) && Number.isInteger(copy.step ?? 0)),
  };
}
