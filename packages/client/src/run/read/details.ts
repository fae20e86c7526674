/** Combines what the chain and the local record know about a run with what its providers say right now. */

import { isDekuperError, type RunStatus } from "@dekuper/protocol";
import { warningsOfSites } from "../../lease/watch/warnings.ts";
import { describeCondition } from "../../model/conditions.ts";
import { type EndKind, endKindOf } from "../../model/ends.ts";
import { mergeSiteStatuses } from "../../model/whole-status.ts";
import { askStatus } from "../../transport/status.ts";
import type { Account } from "../account.ts";
import { rotationWarningsOf } from "../health/current-trust.ts";
import { type OutsideCopy, outsideCopyOf } from "../health/outside-copy.ts";
import type { InternalOverview, RunOverview } from "../overview.ts";
import { hasSavedWork } from "../saved-work.ts";

/**
 * A run's overview, checked with its providers.
 *
 * @example
 * const { phase, cost, status, warnings } = await run.details();
 */
export interface RunDetails extends RunOverview {
  /** The status of the whole run, with its workers and attempts. Undefined if no provider answered. */
  readonly status: RunStatus | undefined;
  /** Each provider's own status, in the order of `leases`. */
  readonly sites: readonly (RunStatus | undefined)[];
  /** The positions in `leases` of the providers that did not answer. */
  readonly silentSites: readonly number[];
  /** How the run ended. Unlike `end`, it is also known for a run that nobody supervised. */
  readonly endKind: EndKind | undefined;
  /** The newest known copy outside the provider, while the run is active. A lost provider would cost all later work. */
  readonly outsideCopy: OutsideCopy | undefined;
  /** Current dangers to the run's money and saved work, including its `conditions`. */
  readonly warnings: readonly { readonly kind: string; readonly message: string }[];
  /** True if the work is unfinished, and this machine can resume it. */
  readonly canResume: boolean;
}

const STATUS_TIMEOUT_MS = 8_000;

export async function readDetails(
  account: Account,
  run: InternalOverview,
  signal?: AbortSignal,
): Promise<RunDetails> {
  const { links } = account.access(run.consumer);
  // Do not ask a kept machine that a later run has reused, because it would report that run's status.
  const answers = await Promise.allSettled(
    run.leases.map(async (lease) =>
      run.isSuperseded ? undefined : askStatus(links, lease, signal, STATUS_TIMEOUT_MS),
    ),
  );
  const sites = answers.map((answer) => (answer.status === "fulfilled" ? answer.value : undefined));
  const silentSites = answers.flatMap((answer, site) =>
    answer.status === "rejected" && !isDekuperError(answer.reason, "NOT_FOUND") ? site : [],
  );
  const status = mergeSiteStatuses(sites);
  const isEndUnrecorded =
    run.phase === "ended" && run.end?.outcome === undefined && (status?.result ?? status?.left);
  const endKind = isEndUnrecorded
    ? endKindOf({ ...status, ended: run.end?.ended ?? status?.ended })
    : run.end?.kind;
  const warmUntil = run.isActive ? (status?.keepsUntil ?? run.warmUntil) : undefined;
  return {
    ...run,
    phase: warmUntil ? "warm" : run.phase,
    warmUntil,
    status,
    sites,
    silentSites,
    endKind,
    outsideCopy: run.isActive ? outsideCopyOf(run, sites) : undefined,
    warnings: [
      ...run.conditions.map((condition) => ({
        kind: condition.code === "DISK_FULL" ? "disk-full" : "failing",
        message: describeCondition(condition),
      })),
      ...warningsOfSites(run.record?.run ?? run, sites),
      ...(await rotationWarningsOf(account, run)).map((message) => ({ kind: "rotate-secrets", message })),
      ...diskWarnings(run),
      ...cutSaveWarnings(sites),
      ...protocolWarnings(run, answers),
    ],
    canResume: endKind !== "succeeded" && (await canResume(account, run, status)),
  };
}

/** A download that has been given up has no condition. */
function diskWarnings({ record, conditions }: InternalOverview): RunDetails["warnings"] {
  if (conditions.some(({ code }) => code === "DISK_FULL")) return [];
  const error = record?.isDelivered ? undefined : record?.retries.deliver?.error;
  return error?.code === "DISK_FULL"
    ? [{ kind: "disk-full", message: `${error.message} ${error.hint}` }]
    : [];
}

async function canResume(
  account: Account,
  run: InternalOverview,
  status: RunStatus | undefined,
): Promise<boolean> {
  const { record, allowance } = run;
  const isRunning = run.isActive && run.phase !== "warm";
  // An allowance's run can be resumed only with the allowance's key.
  if (record?.run === undefined || isRunning || allowance !== undefined) return false;
  const atProvider = status?.checkpoint ?? (record.isDelivered ? undefined : status?.output);
  return atProvider !== undefined || hasSavedWork(account, record);
}

/** Says how to reach a run at a node of another protocol number, unless a condition does or the result is here. */
function protocolWarnings(
  { conditions, record }: InternalOverview,
  answers: readonly PromiseSettledResult<unknown>[],
): RunDetails["warnings"] {
  const errors: unknown[] = answers.map((answer) => answer.status === "rejected" && answer.reason);
  const error = errors.find((one) => isDekuperError(one, "VERSION_UNSUPPORTED"));
  if (error === undefined || record?.isDelivered || conditions.some(({ code }) => code === error.code))
    return [];
  return [{ kind: "other-protocol", message: `${error.message} ${error.hint}` }];
}

function cutSaveWarnings(sites: RunDetails["sites"]): RunDetails["warnings"] {
  if (!sites.some((site) => site?.newer?.kind === "cut" && site.newer.isAtEnd)) return [];
  const message =
    "A save was cut short. The output is as the command left it, and a resumed run takes the last good snapshot.";
  return [{ kind: "save-cut-short", message }];
}
