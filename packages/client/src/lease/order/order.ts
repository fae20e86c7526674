/**
 * Places a run's order on the chain, which starts the billing. The run is saved before the transaction is sent, so that a
 * client that crashes can find it again. If the transaction's outcome is unclear, the client waits until it is mined or
 * has expired before trying other providers, so that it does not pay twice.
 */

import {
  addFundsHint,
  costOf,
  DekuperError,
  type ErrorCode,
  formatAmount,
  invalidFieldError,
  isDekuperError,
  taskIdOf,
} from "@dekuper/protocol";
import type { Hex } from "viem";
import { systemClock } from "../../base/clock.ts";
import { retry } from "../../base/polling.ts";
import { type Commitments, readCommitments, shortfallOf } from "../../chain/balance.ts";
import { gasShortageError } from "../../chain/giver.ts";
import type { Market } from "../../chain/market.ts";
import { senderOf } from "../../chain/send.ts";
import { withSharedReads } from "../../chain/shared-reads.ts";
import { type LeaseRestoreData, restoreDataForLease } from "../../data/restore.ts";
import { volumeBytesOf } from "../../data/volumes/project.ts";
import type { OrderedLease, Run, RunStore } from "../../model/run.ts";
import { workerLayoutsOf } from "../../model/spread.ts";
import { isSameSpec, isSameWork, type Work } from "../../task/same-work.ts";
import type { PreparedTask } from "../../task/task.ts";
import { inputDigestsOf } from "../upload/changed-inputs.ts";
import { type NegotiateOptions, negotiateOrder, type QuotedOffer } from "./agree.ts";
import { distributeTaskKey, withKeyPromised } from "./hand-over.ts";
import { affordableOffers, totalRateOf } from "./limits.ts";
import { wasOrdered } from "./mining.ts";
import type { StartOptions } from "./start-options.ts";

/** Errors that arise before a transaction is sent. */
const UNSENT_ERROR_CODES: ReadonlySet<ErrorCode> = new Set([
  "NOT_ALLOWED",
  "INSUFFICIENT_GAS",
  "NETWORK_MISMATCH",
]);

/**
 * Prepares as many providers as the task needs, uploads the spec and inputs, places the order in one transaction, and
 * sends the task's key. A node that fails before the order is replaced by the next best. The run is saved before the order
 * is sent: see `findRun`.
 */
export async function orderRun(options: StartOptions): Promise<Run> {
  if (options.task.after !== undefined && options.task.inheritance === undefined)
    throw invalidFieldError("after", options.task.after, "none here; launch such a task with `Dekuper.run`");
  const run = await orderLeases(options, async (task, leases) => {
    const [{ taskId }] = leases;
    const { order, spec } = task;
    const inputs = await recordedInputs(task, leases[0]);
    const consumer = options.key.account.address;
    const secrets = task.secrets?.length ? { secrets: task.secrets } : {};
    const { choice, budget, sizing } = task;
    const more = {
      ...(inputs && { inputs }),
      ...secrets,
      ...(sizing && { sizing }),
      ...(choice && { choice }),
      ...(budget && { budget }),
    };
    return { taskId, leases, orders: [taskId], consumer, order, spec, ...more };
  });
  await distributeTaskKey(
    { ...options, run },
    run.leases.map(({ index }) => index),
  );
  return run;
}

/** Orders a task's leases in one transaction. `runWith` builds the run record, which is saved before the order is sent. */
export async function orderLeases(
  options: Omit<NegotiateOptions, "order"> & Pick<StartOptions, "store" | "fund" | "onUnordered">,
  runWith: (task: PreparedTask, leases: readonly [OrderedLease, ...OrderedLease[]]) => Promise<Run>,
): Promise<Run> {
  const { market, key, task, offers, store, onProgress, signal } = options;
  const { deployment } = market.network;
  const { most = 1 } = workerLayoutsOf(task.spec).find(({ each }) => each === offers[0]?.workers) ?? {};
  const hires = affordableOffers(task, offers.slice(0, most), await market.token());
  const commitments = await requireFunds(options, totalRateOf(hires), hires.length);
  return negotiateOrder({
    ...options,
    order: async (task, agreed) => {
      const taskId = taskIdOf(deployment, key.account.address, task.order);
      const leases = await Promise.all(
        agreed.map(async (each, index) =>
          buildOrderedLease(task, each, { taskId, index }, await restoreDataForLease(task, index)),
        ),
      );
      const run = await runWith(task, leases as [OrderedLease, ...OrderedLease[]]);
      const quotes = agreed.map(({ quote }) => quote);
      market.expectOrder?.(task.order, quotes); // runs in parallel with the store's own read of the chain
      await store.save(run);
      const ratePerHour = totalRateOf(leases);
      const shortfall = commitments && shortfallOf(commitments, { ...task.order, ratePerHour });
      onProgress?.({ step: "ordering", leases, ratePerHour, ...(shortfall && { shortfall }) });
      const send = async (): Promise<void> => {
        try {
          const { hash } = await market.createTask(task.order, quotes);
          onProgress?.({ step: "ordered", taskId, transaction: hash });
        } catch (error) {
          // An RPC can fail after broadcasting the transaction, so make sure that the order was not mined before trying other
          // nodes.
          const isMined = () => wasOrdered(market, leases[0], signal);
          if (
            !isDefiniteFailure(error) &&
            (await retry(isMined, { everyMs: 1_000, mayPass: isDekuperError, signal }))
          )
            return;
          await options.onUnordered?.();
          throw error;
        }
      };
      await withKeyPromised(options, leases, send);
      return run;
    },
  });
}

/** Returns a task's inputs in the form in which they are uploaded to the given node. */
function inputsFor(
  { inputs, project }: PreparedTask,
  { node, volumes }: Pick<OrderedLease, "node" | "volumes">,
) {
  return volumes?.isCached ? project?.inputsAt(node)?.tree : inputs;
}

/** Describes the inputs that were uploaded for a lease, for the run's record. */
export async function recordedInputs(
  task: PreparedTask,
  lease: Pick<OrderedLease, "node" | "volumes">,
): Promise<Run["inputs"]> {
  const sent = inputsFor(task, lease);
  const tree = await sent?.sealed();
  return sent && tree && { root: tree.root, content: tree.content, files: await inputDigestsOf(sent) };
}

async function buildOrderedLease(
  task: PreparedTask,
  { offer, quote, volumes }: QuotedOffer,
  lease: { readonly taskId: Hex; readonly index: number },
  { checkpoint, output, reached, fallback, parts }: LeaseRestoreData,
): Promise<OrderedLease> {
  const { spec, sealedSpec, project } = task;
  const { node, provider, workers, fit, gpu, keptBytes = 0 } = offer;
  const inputs = project && (await inputsFor(task, { node, volumes })?.sealed())?.root;
  const moved = project?.named.map(({ newest }) => volumeBytesOf(newest)) ?? [];
  const restoredBytes = [...parts.map(({ size }) => size), ...moved].reduce(
    (sum, size) => sum + size,
    keptBytes,
  );
  const { ratePerHour, expiry: orderBefore } = quote;
  const { duration } = spec;
  return {
    ...lease,
    node,
    provider,
    workers,
    duration,
    ratePerHour,
    orderBefore,
    sealedSpec: sealedSpec.name,
    ...(checkpoint && { checkpoint }),
    ...(output && { output }),
    ...(fallback && { fallback }),
    ...((checkpoint ?? output) && reached && { reached }),
    ...(restoredBytes > 0 && { restoredBytes }),
    ...(volumes && { volumes }),
    ...(inputs && { inputs }),
    ...(fit && { fit }),
    // A quote at another price may be for other machines than the offer was.
    ...(gpu && (ratePerHour === offer.ratePerHour || offer.sharesGpu) && { gpu }),
  };
}

/** Finds an active run of the same task and inputs, so that a restarted client can reattach to it: see `watchRun`. */
export async function findRun(from: {
  readonly market: Pick<Market, "task" | "lease" | "head">;
  readonly store: RunStore;
  readonly task: Work;
  readonly signal?: AbortSignal | undefined;
}): Promise<Run | undefined> {
  const { market, store, task, signal } = from;
  for (const run of await store.all()) {
    if (!isSameSpec(run, task)) continue;
    for (const lease of run.leases) {
      if (!(await wasOrdered(market, lease, signal))) continue;
      const [state, head] = await Promise.all([market.lease(lease.taskId, lease.index), market.head()]);
      // A node that has disappeared never ends its lease.
      const isCurrent = state !== undefined && state.endsAt > Number(head.timestamp);
      if (isCurrent && (await isSameWork(run, task, signal))) return run;
    }
  }
  return undefined;
}

/** Tells whether the order certainly failed: the contract refused it, or it was never sent. */
function isDefiniteFailure(error: unknown): boolean {
  if (!isDekuperError(error)) return false;
  const { code, details } = error;
  return details.error !== undefined || details.hash !== undefined || UNSENT_ERROR_CODES.has(code);
}

/**
 * Checks that the account can pay for the prepaid time, and for the gas of an order and a `stop` even if fees double.
 * Returns what the account has committed to its other runs, if that can be read.
 */
async function requireFunds(
  { market, key, task: { order }, fund }: Pick<StartOptions, "market" | "key" | "task" | "fund">,
  ratePerHour: bigint,
  leases: number,
): Promise<Commitments | undefined> {
  const account = key.account.address;
  const read = (seen = withSharedReads(market, systemClock)) =>
    Promise.all([
      seen.funds(account),
      seen.coinFor(leases),
      seen.token(),
      readCommitments(seen, account).catch(() => undefined), // only needed for a warning
    ]);
  const [reclaimed, before] = await Promise.all([
    market.reclaim().catch(() => undefined), // the next order tries again
    fund ? undefined : read(),
  ]);
  await fund?.({ ...order, ratePerHour });
  const [{ free, coin }, gas, token, commitments] = (reclaimed ? undefined : before) ?? (await read());
  const needs = costOf(ratePerHour, Math.min(order.duration, order.prepaid));
  if (free < needs) {
    throw new DekuperError(
      "INSUFFICIENT_FUNDS",
      `The balance is ${formatAmount(free, token)}, but the prepaid time costs ${formatAmount(needs, token)}.`,
      {
        details: { account, has: free, needs },
        ...(market.network.lab && { hint: addFundsHint(market.network, "AMOUNT") }),
      },
    );
  }
  if (coin < gas)
    throw await gasShortageError(senderOf(market), "order a run and stop it", {
      account,
      has: coin,
      needs: gas,
    });
  return commitments;
}
