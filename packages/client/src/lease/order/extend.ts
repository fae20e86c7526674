import { costOf, DekuperError, type LeaseRef, refusalWords } from "@dekuper/protocol";
import { within } from "../../base/clock.ts";
import { poll } from "../../base/polling.ts";
import type { Market } from "../../chain/market.ts";
import { type LeaseSummary, mostCostOf, ordersOf } from "../../chain/runs.ts";
import type { SentTransaction } from "../../chain/send.ts";
import type { LeaseAt, Run, RunRef } from "../../model/run.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { askStatus } from "../../transport/status.ts";
import { rateOfAll } from "./limits.ts";
import type { StartOptions } from "./start-options.ts";

/** What an extension costs at most, in token base units. */
export interface ExtensionCost {
  /** The added time alone. */
  readonly more: bigint;
  /** The whole run with it. */
  readonly atMost: bigint;
}

export interface ExtendOptions extends Pick<StartOptions, "fund"> {
  /** Its wallet must belong to the spending key. */
  readonly market: Market;
  readonly links: Pick<PeerConnections, "ask">;
  /** With `orders`, the cost includes providers that were replaced. */
  readonly run: RunRef & Partial<Pick<Run, "orders" | "budget">>;
  /** The time to add. */
  readonly seconds: number;
  /** Called before any node is asked. Returns whether to go on. Default: only within the run's `budget`. */
  readonly confirm?: ((cost: ExtensionCost) => Promise<boolean>) | undefined;
  /** True for a machine that is kept: it has no command whose time limit could move. */
  readonly isKept?: boolean | undefined;
  /** @internal Called with the leases' new ends, before the transaction is sent. */
  readonly onSigned?:
    | ((ends: readonly (LeaseRef & { readonly endsAt: number })[]) => Promise<void>)
    | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface ExtendedRun extends SentTransaction, ExtensionCost {
  /** Unix time at which the first of its leases ends at the latest now. */
  readonly endsAt: number;
  /** False if a node has not said within a minute that the command has its new time limit. */
  readonly isConfirmed: boolean;
}

const SIGN_TIMEOUT_MS = 15_000;
const CONFIRM_MS = 60_000;
const POLL_MS = 300;

/**
 * Gives a running task more time, at the same price: at all its providers or at none. Throws `WRONG_STATE` if the run has
 * ended or a node declines, and `VERSION_UNSUPPORTED` if the contracts or a node are too old.
 */
export async function extendRun(options: ExtendOptions): Promise<ExtendedRun> {
  const { market, run, seconds, signal } = options;
  const { budget, orders = run.leases.map(({ taskId }) => taskId) } = run;
  await market.requireRevision(2, "extend a run");
  const tasks = await ordersOf(market, orders);
  const own = tasks
    .flatMap(({ leases }) => leases)
    .filter((lease) => run.leases.some((one) => isSame(one, lease)));
  const leases = own.filter(({ state }) => state === "running");
  if (leases.length === 0) throw hasEnded("The run has ended");
  const more = costOf(rateOfAll(leases), seconds);
  const cost = { more, atMost: tasks.reduce((sum, task) => sum + mostCostOf(task), more) };
  const { confirm = async ({ atMost }) => budget === undefined || atMost <= budget } = options;
  if (!(await confirm(cost)))
    throw new DekuperError("NOT_ALLOWED", "The run was not extended: it could cost more than you allow.", {
      details: { ...cost, budget },
    });
  await options.fund?.({ ratePerHour: rateOfAll(leases), duration: seconds, prepaid: seconds });
  const signed = await Promise.all(leases.map((lease) => signedBy(options, lease)));
  signal?.throwIfAborted();
  await options.onSigned?.(signed.map(({ extension: { endsAt }, ...lease }) => ({ ...lease, endsAt })));
  const sent = await market.extendLeases(signed);
  const confirmed = await Promise.all(leases.map((lease) => options.isKept || isApplied(options, lease)));
  const endsAt = Math.min(...signed.map(({ extension }) => extension.endsAt));
  return { ...sent, ...cost, endsAt, isConfirmed: confirmed.every(Boolean) };
}

async function signedBy(options: ExtendOptions, { node, taskId, index }: LeaseAt) {
  const { market, links, seconds } = options;
  const lease = await market.lease(taskId, index);
  if (lease === undefined) throw hasEnded("The run has ended");
  const endsAt = lease.endsAt + seconds;
  const answer = await links.ask(
    node,
    "extend",
    { taskId, index, endsAt },
    within(SIGN_TIMEOUT_MS, options.signal),
  );
  if ("refused" in answer) {
    throw new DekuperError("WRONG_STATE", `The provider declines: ${refusalWords(answer.refused)}.`, {
      details: { node, reason: answer.refused.reason },
      hint: "Nothing has changed. After the run's end, `dekuper run --resume` continues from any work that it has saved.",
    });
  }
  // The contract refuses a signature for another end.
  return { taskId, index, extension: { ...answer.extension, endsAt } };
}

/** Waits until a node has moved its command's time limit. */
async function isApplied(options: ExtendOptions, lease: LeaseSummary): Promise<boolean> {
  const { links, seconds, signal } = options;
  const look = async (): Promise<boolean> => {
    const status = await askStatus(links, lease, signal).catch(() => undefined);
    if ((status?.extendedSeconds ?? 0) >= (lease.extendedSeconds ?? 0) + seconds) return true;
    if (status?.phase !== "ending" && status?.phase !== "over") return false;
    throw hasEnded(
      "The command ended before the extension reached it, and the added time costs nothing",
      true,
    );
  };
  return (await poll(look, { everyMs: POLL_MS, forMs: CONFIRM_MS, signal })) === true;
}

const isSame = (one: LeaseRef, other: LeaseRef) => one.taskId === other.taskId && one.index === other.index;

const hasEnded = (words: string, isTooLate = false) =>
  new DekuperError("WRONG_STATE", `${words}.`, {
    ...(isTooLate && { details: { isTooLate } }),
    hint: "`dekuper run --resume` continues from any work that it has saved.",
  });
