import { costOf, DekuperError, type LeaseRef, msg, onCommandLine, refusalWords } from "@dekuper/protocol";
import { timeoutSignal } from "../../base/clock.ts";
import { poll } from "../../base/polling.ts";
import { costBeforeJob } from "../../chain/job-costs.ts";
import type { Market } from "../../chain/market.ts";
import { type LeaseSummary, maxOrderCostOf, readMinedOrders } from "../../chain/runs.ts";
import type { SentTransaction } from "../../chain/send.ts";
import { budgetAfter } from "../../model/budget.ts";
import { type NodeLeaseRef, type Run, type RunRef, trustChoiceOf } from "../../model/run.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { askStatus } from "../../transport/status.ts";
import { connectionsFor } from "../../transport/trust-gate.ts";
import { totalRateOf } from "./limits.ts";
import type { StartOptions } from "./start-options.ts";

/** The maximum cost of an extension, in token base units. */
export interface ExtensionCost {
  /** The cost of the added time alone. */
  readonly more: bigint;
  /** The cost of the whole run, including the extension. */
  readonly atMost: bigint;
}

export interface ExtendOptions extends Pick<StartOptions, "fund"> {
  /** The market's wallet must belong to the spending key. */
  readonly market: Market;
  readonly links: Pick<PeerConnections, "ask">;
  /** With `orders`, the cost includes providers that were replaced. */
  readonly run: RunRef & Partial<Pick<Run, "orders" | "budget" | "choice" | "spec" | "rerun">>;
  /** The time to add. */
  readonly seconds: number;
  /** Approves the cost before any node is contacted. By default, any cost within the run's `budget` is approved. */
  readonly confirm?: ((cost: ExtensionCost) => Promise<boolean>) | undefined;
  /** True for a kept machine, which has no running command whose time limit would need updating. */
  readonly isKept?: boolean | undefined;
  /** @internal Called with the leases' new end times, before the transaction is sent. */
  readonly onSigned?:
    | ((ends: readonly (LeaseRef & { readonly endsAt: number })[]) => Promise<void>)
    | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface ExtendedRun extends SentTransaction, ExtensionCost {
  /** The earliest of the leases' new deadlines, in Unix time. */
  readonly endsAt: number;
  /** False if any node failed to confirm the command's new time limit within a minute. */
  readonly isConfirmed: boolean;
}

const SIGN_TIMEOUT_MS = 15_000;
const CONFIRM_TIMEOUT_MS = 60_000;
const POLL_MS = 300;

/**
 * Gives a running task more time at the same price. Either all of its leases are extended or none is. Throws `WRONG_STATE`
 * if the run has ended or a node declines, and `VERSION_UNSUPPORTED` if the contracts are too old, or a node has another protocol number.
 */
export async function extendRun(options: ExtendOptions): Promise<ExtendedRun> {
  const { market, run, seconds, signal } = options;
  const { budget, orders = run.leases.map(({ taskId }) => taskId) } = run;
  await market.requireRevision(2, "extend a run");
  const tasks = await readMinedOrders(market, orders);
  const own = tasks
    .flatMap(({ leases }) => leases)
    .filter((lease) => run.leases.some((one) => isSameLease(one, lease)));
  const leases = own.filter(({ state }) => state === "running");
  if (leases.length === 0) throw runEndedError("The run has ended");
  const more = costOf(totalRateOf(leases), seconds);
  const cost = {
    more,
    atMost: tasks.reduce((sum, task) => sum + maxOrderCostOf(task), more) - costBeforeJob(run, tasks),
  };
  const { confirm = async ({ atMost }) => budgetAfter(budget).allows(atMost) } = options;
  if (!(await confirm(cost)))
    throw new DekuperError("NOT_ALLOWED", "The run was not extended: it could cost more than you allow.", {
      details: { ...cost, budget },
    });
  await options.fund?.({ ratePerHour: totalRateOf(leases), duration: seconds, prepaid: seconds });
  const signed = await Promise.all(leases.map((lease) => requestSignedExtension(options, lease)));
  signal?.throwIfAborted();
  await options.onSigned?.(signed.map(({ extension: { endsAt }, ...lease }) => ({ ...lease, endsAt })));
  const sent = await market.extendLeases(signed);
  const confirmed = await Promise.all(
    leases.map((lease) => options.isKept || waitUntilApplied(options, lease)),
  );
  const endsAt = Math.min(...signed.map(({ extension }) => extension.endsAt));
  return { ...sent, ...cost, endsAt, isConfirmed: confirmed.every(Boolean) };
}

async function requestSignedExtension(options: ExtendOptions, { node, taskId, index }: NodeLeaseRef) {
  const { market, links, seconds } = options;
  const lease = await market.lease(taskId, index);
  if (lease === undefined) throw runEndedError("The run has ended");
  const endsAt = lease.endsAt + seconds;
  const answer = await connectionsFor(links, trustChoiceOf(options.run)).ask(
    node,
    "extend",
    { taskId, index, job: jobAt(options.run, { taskId, index }), endsAt },
    timeoutSignal(SIGN_TIMEOUT_MS, options.signal),
  );
  if ("refused" in answer) {
    throw new DekuperError("WRONG_STATE", `The provider declines: ${refusalWords(answer.refused)}.`, {
      details: { node, reason: answer.refused.reason },
      hint: msg`Nothing has changed. After the run's end, ${onCommandLine("`dekuper run --resume`", "resuming")} continues from any work that it has saved.`,
    });
  }
  // If the node signed a different end time, the contract rejects the signature.
  return { taskId, index, extension: { ...answer.extension, endsAt } };
}

/** Waits until a node has applied the new time limit to its command. */
async function waitUntilApplied(options: ExtendOptions, lease: LeaseSummary): Promise<boolean> {
  const { links, seconds, signal } = options;
  const look = async (): Promise<boolean> => {
    const job = { ...lease, job: jobAt(options.run, lease) };
    const status = await askStatus(links, job, signal).catch(() => undefined); // the next poll asks again
    if ((status?.extendedSeconds ?? 0) >= (lease.extendedSeconds ?? 0) + seconds) return true;
    if (status?.phase !== "ending" && status?.phase !== "over") return false;
    throw runEndedError(
      "The command ended before the extension reached it, and the added time costs nothing",
      true,
    );
  };
  return (await poll(look, { everyMs: POLL_MS, forMs: CONFIRM_TIMEOUT_MS, signal })) === true;
}

const jobAt = ({ leases }: RunRef, lease: LeaseRef): number | undefined =>
  leases.find((one) => isSameLease(one, lease))?.job;

const isSameLease = (one: LeaseRef, other: LeaseRef) =>
  one.taskId === other.taskId && one.index === other.index;

const runEndedError = (words: string, isTooLate = false) =>
  new DekuperError("WRONG_STATE", `${words}.`, {
    ...(isTooLate && { details: { isTooLate } }),
    hint: msg`${onCommandLine("`dekuper run --resume`", "Resuming")} continues from any work that it has saved.`,
  });
