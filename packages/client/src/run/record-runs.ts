/** Stores the runs that the user has confirmed, and hands them to their controller if they have one. */

import { taskIdOf } from "@dekuper/protocol";
import { bytesToHex, type Hex } from "viem";
import { maskTrialValues } from "../task/trials.ts";
import { addressOf } from "../transport/signer.ts";
import type { Account } from "./account.ts";
import { agreedBudgetOf } from "./budget.ts";
import type { InitialConsent } from "./consent/at-admission.ts";
import type { DecidedRuns } from "./decision.ts";
import { storeGroup } from "./groups/store-group.ts";
import type { SweepPlan } from "./groups/sweep-plan.ts";
import { copyInputsOrReport } from "./input-copy.ts";
import { beginDelegation } from "./managed/delegate.ts";
import { withPrivateAllowance } from "./managed/resume.ts";
import { recordIn } from "./overview.ts";
import { newRecord } from "./phase.ts";
import type { ProposedRun, ProposedRuns } from "./proposed-runs.ts";
import type { RunRecord } from "./record.ts";
import { RunHandle } from "./run-handle.ts";
import { storedTaskOf } from "./stored-task.ts";
import { mayWait, type RunOptions, reportMessage } from "./submission.ts";

/** How long a new run waits for a provider to become free after the run that it replaces has ended. */
const REPLACED_RUN_WAIT_SECONDS = 300;
/** A longer command line lists thousands of values, and only the group's record holds it. */
const MAX_MEMBER_COMMAND_LENGTH = 1_000;

export interface ConfirmedRun extends ProposedRun {
  readonly consent: InitialConsent;
  readonly isAdded?: boolean | undefined;
  /** The fields of a run that an allowance pays for. */
  readonly managed?: Partial<RunRecord> | undefined;
}

/** Returns a handle for each of the `confirmed` runs. A repeated sweep that launches nothing has none, but changes its group. */
export async function recordRuns(
  account: Account,
  confirmed: readonly ConfirmedRun[],
  known: Pick<DecidedRuns, "entries" | "matched"> &
    Partial<Pick<ProposedRuns, "proposal">> & { readonly sweep: SweepPlan | undefined },
  options: RunOptions,
): Promise<RunHandle[]> {
  const { controller, warm } = known.proposal ?? {};
  const together = { runs: confirmed.length, from: confirmed.map(({ resumes }) => resumes) };
  const delegation =
    controller && confirmed.length > 0
      ? await beginDelegation(account, controller, together, options)
      : undefined;
  try {
    const begun: ConfirmedRun[] = [];
    for (const run of await withArchives(confirmed, options)) {
      const { submission } = run.entry;
      // Nodes link only the leases of one key.
      const opened = submission.replica && begun[0]?.access;
      const paid = warm
        ? run
        : await (delegation?.startOf(run, isTrial(run)) ??
            withPrivateAllowance(account, run, submission, options, opened));
      begun.push({ ...run, ...paid });
    }
    const handles =
      known.entries[0]?.submission.trial === undefined
        ? await Promise.all(begun.map((run) => recordSingleRun(account, run, options)))
        : await recordMembers(account, begun, known, options);
    await delegation?.launch(
      handles.map(({ id }) => id),
      confirmed.map(({ task }) => task),
    );
    return handles;
  } finally {
    delegation?.release();
  }
}

/** Keeps each run's code. If that fails, the run is still worth launching, but it cannot be repeated. */
async function withArchives(runs: readonly ConfirmedRun[], options: RunOptions): Promise<ConfirmedRun[]> {
  const names = new Map<unknown, string | undefined>();
  for (const { task, entry } of runs) {
    if (names.has(task.inputs)) continue;
    const name = await entry.submission.archive?.(task).catch(async (error: Error) => {
      await reportMessage(options, `The run's code could not be kept for a repeat. ${error.message}`, true);
      return undefined;
    });
    names.set(task.inputs, name);
  }
  return runs.map((run) => {
    const { written, inputs } = run.task;
    return written
      ? { ...run, task: { ...run.task, written: { ...written, archive: names.get(inputs) } } }
      : run;
  });
}

const isTrial = ({ entry: { submission } }: ProposedRun): boolean =>
  submission.trial !== undefined && submission.replica === undefined;

const orderIdOf = ({ access, task }: ProposedRun): Hex =>
  taskIdOf(access.market.network.deployment, addressOf(access), task.order);

/** A trial has no order until its launch. Users and buckets know it by eight digits, which must differ within its submission. */
function idsOf(runs: readonly ProposedRun[]): Hex[] {
  const taken = new Set<string>();
  return runs.map((run) => {
    if (!isTrial(run)) return orderIdOf(run);
    for (;;) {
      const id = bytesToHex(crypto.getRandomValues(new Uint8Array(32)));
      if (taken.size < taken.add(id.slice(0, 10)).size) return id;
    }
  });
}

function recordOf(account: Account, run: ConfirmedRun, id: Hex, inputs: Hex, options: RunOptions): RunRecord {
  const { access, task, resumes, managed, isAdded, entry } = run;
  const { warm, stopped, price, isWaiting } = run.proposal;
  return newRecord({
    id,
    consumer: addressOf(access),
    name: task.spec.name,
    createdAt: account.host.clock.now(),
    origin: entry.submission.origin,
    task: storedTaskOf(task, inputs, entry.submission.file),
    budget: agreedBudgetOf(task.budget, price?.atMost),
    ...run.consent,
    terms: {
      waits: !warm && (isWaiting || mayWait(entry.submission, task, options)),
      isAdded,
      isEarlier: resumes && options.earlier,
      isPrevious: resumes && options.previous,
      trustsSaved: options.trustSaved,
      ratePerHour: managed ? undefined : price?.ratePerHour.toString(), // a managed run is limited by its budget
      atMost: warm && price && (price.atMost - price.margin).toString(),
      ...(stopped.length > 0 && { waitsUntil: account.now() + REPLACED_RUN_WAIT_SECONDS }),
    },
    resumes: resumes && (resumes.record?.id ?? resumes.taskId),
    reuses: warm?.run.local?.id,
    round: warm && (recordIn(warm.run)?.round ?? 1) + 1,
    folder: entry.submission.to,
    ...managed,
  });
}

/** Returns undefined for a task without inputs. */
function copierOf({ host: { files } }: Account, { task }: ProposedRun, id: Hex) {
  const source = task.inputs?.folder;
  return source && (() => files.dropInputs(id).then(() => files.saveInputs(id, source)));
}

async function recordSingleRun(account: Account, run: ConfirmedRun, options: RunOptions): Promise<RunHandle> {
  const { task, proposal, managed } = run;
  const id = orderIdOf(run);
  const fresh = recordOf(account, run, id, id, options);
  const waits = fresh.terms?.waits;
  const copy = copierOf(account, run, id);
  // Any supervisor may launch a run that waits. Another run needs the copy only to change providers.
  if (waits) await copy?.();
  const record = await account.create(fresh);
  const copying = copy && !waits ? copyInputsOrReport(account, record, copy, options.onEvent) : undefined;
  const { isWaiting, stopped, offers } = proposal;
  const isAtOnce = !isWaiting && stopped.length === 0 && !managed && !task.inheritance?.isPending;
  const handle = new RunHandle(account, record.id, options, {
    isNew: true,
    task,
    proposal,
    submitted: waits && !isAtOnce ? undefined : { task, offers: isAtOnce ? offers : undefined },
    copying,
  });
  if (!(waits && options.storesAtOnce)) await handle.claim();
  return handle;
}

async function recordMembers(
  account: Account,
  runs: readonly ConfirmedRun[],
  known: Parameters<typeof recordRuns>[2],
  options: RunOptions,
): Promise<RunHandle[]> {
  const { matched, sweep } = known;
  const ids = idsOf(runs);
  const groupId = matched?.sweepId ?? ids[0];
  if (groupId === undefined) return [];
  const copies = new Map<unknown, Hex>();
  const createdAt = account.host.clock.now();
  const records: RunRecord[] = [];
  for (const [at, run] of runs.entries()) {
    const id = ids[at] as Hex;
    const { submission, task } = run.entry;
    const { trial, replica, origin } = submission;
    if (!copies.has(task.inputs)) {
      copies.set(task.inputs, id);
      await copierOf(account, run, id)?.();
    }
    const { name, role, seat, isRequired } = replica ?? {};
    records.push({
      ...recordOf(account, run, id, copies.get(task.inputs) as Hex, options),
      createdAt,
      origin:
        (origin.again?.length ?? 0) > MAX_MEMBER_COMMAND_LENGTH ? { ...origin, again: undefined } : origin,
      trial: trial && {
        ...trial,
        sweepId: groupId,
        values: maskTrialValues(trial.values),
        isRerun: options.rerun || undefined,
        replica: replica && ({ name, role, seat, isRequired } as typeof replica),
      },
    });
  }
  await storeGroup(account, groupId, records, known);
  return runs.map(({ task, proposal, entry }, at) => {
    // The handle of a task with roles reports the events of its lead.
    const own = entry.submission.replica ? { ...options, onEvent: undefined } : options;
    return new RunHandle(account, ids[at] as Hex, own, { isNew: true, task, proposal, sweep });
  });
}
