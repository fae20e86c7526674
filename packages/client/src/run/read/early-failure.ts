import type { Account } from "../account.ts";
import type { RunRecord } from "../record.ts";
import { RunReader } from "./reader.ts";

const MAX_ERROR_LENGTH = 280;
/** How much memory a trial needs depends on its values. */
const MEMORY_ADVICE: readonly (string | undefined)[] = ["memory", "gpu-memory", "shm"];
const MEMORY_ERROR = /MemoryError|out of memory|allocate memory|bad_alloc|RESOURCE_?EXHAUSTED/i;

/** Returns the error with which a run has failed before its first step. Undefined if it got further, or lacked memory. */
export async function readEarlyFailure(account: Account, record: RunRecord): Promise<string | undefined> {
  const { end, run } = record;
  if (end === undefined || end.reached?.step !== run?.leases[0]?.reached?.step) return undefined;
  const reader = new RunReader(account, await account.overview(record));
  const error = await reader.lastError();
  const isKilled = end.incidents?.some(({ kind }) => kind === "memory-kill");
  if (isKilled || MEMORY_ERROR.test(error?.message ?? "")) return undefined;
  if (MEMORY_ADVICE.includes((await reader.advice(end.kind))?.kind)) return undefined;
  if ([...(await reader.metrics()).keys()].some((name) => /loss/i.test(name))) return undefined;
  const lastLine = end.kind === "failed" && error ? ` The log ends with: ${error.message}` : "";
  return (error?.isRecognized ? error.message : end.words + lastLine)
    .slice(0, MAX_ERROR_LENGTH)
    .toWellFormed();
}
