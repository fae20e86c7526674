/** Covers what admission could not foresee: another provider, its caches, and volumes that were saved since. */

import { DekuperError } from "@dekuper/protocol";
import type { Address } from "viem";
import { type AnsweredExposure, mergeHolders } from "../../model/exposure.ts";
import type { FoundOffer } from "../../model/offer.ts";
import { mergeProviderChoices } from "../../model/provider-choice.ts";
import type { OrderedLease } from "../../model/run.ts";
import type { PreparedTask } from "../../task/task.ts";
import { trustOf } from "../../transport/trust-gate.ts";
import { isOpenRequest, type RunRecord } from "../record.ts";
import {
  type ConsentCallback,
  type ConsentContext,
  consentToFiles,
  consentToProvider,
  refusedProviderError,
} from "./consent.ts";
import {
  type LoadedFiles,
  type TraceContext,
  traceCaches,
  traceVolumes,
  withoutHolders,
} from "./provenance.ts";
import { answerAbout, ownHoldersOf, withAnswer } from "./recorded.ts";

interface OrderContext extends TraceContext, ConsentCallback {
  readonly record: RunRecord;
  update(change: (record: RunRecord) => RunRecord): Promise<RunRecord>;
}

/** Returns the answers for a run, after those that the other members of its group have got since their admission. */
async function answersOf({ account, record: { id, trial } }: OrderContext): Promise<AnsweredExposure[]> {
  const group = trial && (await account.groups.load(trial.sweepId));
  return [group, await account.load(id)].flatMap((one) => one?.exposures ?? []);
}

const hasMoveRequest = ({ wishes }: RunRecord): boolean =>
  wishes.some((request) => request.kind === "move" && isOpenRequest(request));

/** Tells whether the user is waiting at a prompt for a move, and so may change their mind about a node. */
const isMovingByHand = ({ record, confirmSecrets }: OrderContext): boolean =>
  confirmSecrets !== undefined && hasMoveRequest(record);

const consentContextOf = (context: OrderContext, task: PreparedTask): ConsentContext => ({
  ...context,
  task,
  answers: async () =>
    (await answersOf(context)).filter(({ answer }) => answer !== "refused" || !isMovingByHand(context)),
  remember: async (exposure) => {
    const withExposure = <Stored extends Pick<RunRecord, "exposures">>(stored: Stored): Stored => {
      const exposures = withAnswer(stored.exposures ?? [], exposure);
      return exposures === stored.exposures ? stored : { ...stored, exposures };
    };
    const { trial } = await context.update(withExposure);
    // Only an answer about a provider concerns the other members.
    if (trial !== undefined && exposure.files === undefined && exposure.answer !== "unasked")
      await context.account.groups.update(trial.sweepId, (group) => group && withExposure(group));
  },
  isUnderWay: context.record.run !== undefined && !hasMoveRequest(context.record),
});

/** Excludes the nodes that were refused this run's secrets, unless the user has trusted them since. */
export async function withoutRefusedNodes<Task extends PreparedTask>(
  context: OrderContext,
  task: Task,
): Promise<Task> {
  const { exposures = [] } = context.record;
  if (isMovingByHand(context)) return task;
  const never: Address[] = [];
  for (const { node } of exposures) {
    if (answerAbout(exposures, node)?.answer !== "refused") continue;
    if (!(await trustOf(context.access).verdict(node, task.choice)).isTrusted) never.push(node);
  }
  return never.length === 0 ? task : { ...task, choice: mergeProviderChoices(task.choice, { never }) };
}

/** Gets consent for a provider before it receives anything. */
export async function consentToOffer(
  context: OrderContext,
  task: PreparedTask,
  offer: FoundOffer,
): Promise<void> {
  const { run, terms, heldBy = [] } = context.record;
  if (!(await consentToProvider(consentContextOf(context, task), offer))) {
    const error = refusedProviderError(offer);
    const searchesOn = run === undefined ? terms?.waits : !isMovingByHand(context);
    throw searchesOn ? new DekuperError("NO_NODE_FITS", error.message, { retryable: true }) : error;
  }
  // The policy may have changed while the run was waiting. A controller cannot tell, because it may know only part of it.
  const inherited =
    run || context.record.controller ? [] : [{ source: "the run's saved files", holders: heldBy }];
  const caches = await traceCaches(context, task, offer);
  // Nobody may be at the terminal when a provider is lost, so the run must not hang on a question.
  const asking =
    run === undefined || isMovingByHand(context) ? context : { ...context, confirmSecrets: undefined };
  await loadFiles(asking, task, [...inherited, ...caches]);
}

/** Checks the snapshots that the volumes of new leases really start from. It never asks, because the quotes would expire. */
export async function consentToVolumes(
  context: OrderContext,
  task: PreparedTask,
  leases: readonly OrderedLease[],
): Promise<void> {
  const volumes = await traceVolumes(
    context,
    leases.flatMap(({ volumes }) => volumes?.named ?? []),
  );
  const providers = leases.map(({ node }) => node);
  await loadFiles({ ...context, confirmSecrets: undefined }, task, withoutHolders(volumes, providers));
}

/** Gets consent for files, and makes the run inherit their holders. */
async function loadFiles(
  context: OrderContext,
  task: PreparedTask,
  loaded: readonly LoadedFiles[],
): Promise<void> {
  const { record } = context;
  // The run's earlier providers have had its secrets, so their files add no risk.
  const files = withoutHolders(
    loaded,
    ownHoldersOf(record).map(({ node }) => node),
  );
  const holders = files.flatMap((one) => one.holders);
  if (holders.length === 0) return;
  await consentToFiles(consentContextOf(context, task), files, record.terms?.trustsSaved);
  await context.update((now) => (now.heldBy ? { ...now, heldBy: mergeHolders(now.heldBy, holders) } : now));
}
