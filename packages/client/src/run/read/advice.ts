/** Works out why a run failed and what to change. The answer is data: the command turns it into a flag, and the app into a button. */

import { MAX_RUN_SECONDS, type TaskSpec } from "@dekuper/protocol";
import { type EndKind, endRuleOf } from "../../model/ends.ts";
import type { Incident } from "../../model/incidents.ts";
import { budgetOf } from "../budget.ts";
import type { RunRecord } from "../record.ts";
import { lastErrorIn, OWN_NOTE } from "./last-error.ts";
import { findCauseOfHang, findShortage, type Shortage } from "./log-causes.ts";

/**
 * What a failed run was short of. Memory and storage are in MiB, the duration in seconds, and the budget in the token's base units.
 * Later releases may add kinds.
 *
 * @example
 * const advice = await run.advice();
 * if (advice?.kind === "memory") console.log(`Try ${advice.suggested} MiB.`);
 */
export type Advice =
  | { readonly kind: "memory" | "storage" | "duration"; readonly had: number; readonly suggested: number }
  /** /dev/shm was full. Set `resources.memory` to `memory`, and `resources.shm` to `suggested` if the task has that field. */
  | { readonly kind: "shm"; readonly had: number; readonly suggested: number; readonly memory: number }
  | { readonly kind: "budget"; readonly had: bigint; readonly suggested: bigint }
  | { readonly kind: "balance" }
  | Shortage;

export interface Failure {
  readonly kind: EndKind | undefined;
  readonly spec: Pick<TaskSpec, "resources" | "network" | "duration"> & Partial<Pick<TaskSpec, "env">>;
  /** The end of the log. */
  readonly log: string;
  readonly record?: RunRecord | undefined;
  /** What the pods have observed. Default: those of the record. */
  readonly incidents?: readonly Incident[] | undefined;
  /** The hosts of the default package index, if this machine knows them. */
  readonly indexHosts?: readonly string[] | undefined;
  /** The time that extensions added to `spec.duration`. */
  readonly extendedSeconds?: number | undefined;
}

/** Twice a tiny limit is still tiny, and would cost the user another failure. In MiB and seconds. */
const LEAST_SUGGESTED = { memory: 1024, storage: 2048, duration: 600 } as const;

/** Returns undefined if the run did not fail, or if nothing shows why. */
export function diagnose(failure: Failure): Advice | undefined {
  const { kind, spec, record, incidents = record?.end?.incidents ?? [], extendedSeconds = 0 } = failure;
  const doubled = (kind: "memory" | "storage" | "duration", had: number): Advice => ({
    kind,
    had,
    suggested: Math.min(
      Math.max(2 * had, LEAST_SUGGESTED[kind]),
      kind === "duration" ? MAX_RUN_SECONDS : Infinity,
    ),
  });
  if (kind === undefined || !endRuleOf(kind).isFailure) return undefined;
  if (kind === "out-of-memory") return doubled("memory", spec.resources.memoryMiB);
  if (kind === "disk-full") return doubled("storage", spec.resources.storageMiB);
  if (kind === "out-of-money") return { kind: "balance" };
  // A process pool waits for ever for a worker that was killed.
  if ((kind === "failed" || kind === "idle") && incidents.some((one) => one.kind === "memory-kill"))
    return doubled("memory", spec.resources.memoryMiB);
  if (kind === "failed" || kind === "time-limit" || kind === "idle") {
    const evidence = { ...failure, incidents };
    const found =
      kind === "failed"
        ? findShortage(evidence)
        : (findCauseOfHang(evidence) ?? findCauseInLastException(evidence));
    if (found !== undefined) return found.kind === "shm" ? moreSharedMemory(spec.resources) : found;
    return kind === "time-limit" ? doubled("duration", spec.duration + extendedSeconds) : undefined;
  }
  const budget = record && budgetOf(record);
  const isOverBudget = Object.values(record?.retries ?? {}).some(
    ({ error }) => error.details.limit === "budget",
  );
  return budget !== undefined && isOverBudget
    ? { kind: "budget", had: budget, suggested: 2n * budget }
    : undefined;
}

/** The shortages that a command does not survive in silence. */
const FATAL_SHORTAGES: readonly string[] = ["gpu-memory", "gpu", "module", "login"];

/** A command that hangs after an exception runs into its time limit, where more time would only cost more. */
function findCauseInLastException(
  evidence: Parameters<typeof findShortage>[0],
): ReturnType<typeof findShortage> {
  const { lines = [] } = lastErrorIn(evidence.log, evidence.incidents) ?? {};
  const last = lines.findLast((line) => !OWN_NOTE.test(line)) ?? "";
  const found = /^[\w.]+Error: /.test(last) ? findShortage({ ...evidence, log: last }) : undefined;
  return found && FATAL_SHORTAGES.includes(found.kind) ? found : undefined;
}

/** Shared memory counts as memory, and gets half of it unless the task sets its size. */
function moreSharedMemory({ shmMiB, memoryMiB }: TaskSpec["resources"]): Advice {
  const had = shmMiB || Math.floor(memoryMiB / 2);
  const suggested = Math.max(2 * had, LEAST_SUGGESTED.memory / 2);
  const memory = shmMiB
    ? Math.max(memoryMiB, Math.min(2 * suggested, memoryMiB + suggested - had))
    : 2 * suggested;
  return { kind: "shm", had, suggested, memory };
}
