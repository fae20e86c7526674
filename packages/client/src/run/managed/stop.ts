/**
 * Stops a managed run from one of the user's machines, which needs nothing but the chain for it.
 *
 * The machine has the allowance's key, so it finds the run's leases on the chain and stops them itself. It then makes sure
 * that nobody orders again: the controller acknowledges the stop or loses its lease, and a flag on the chain tells the
 * machine that could take over. No step moves a token, and each can be repeated. See docs/internals/supervisor.md.
 */
import { DekuperError, QUOTE_SECONDS } from "@dekuper/protocol";
import { poll } from "../../base/polling.ts";
import { untilNextBlock } from "../../chain/confirmation.ts";
import type { RunSummary } from "../../chain/runs.ts";
import { confirmStop, isBillingStopped, stopRun } from "../../lease/order/stop.ts";
import { runName } from "../../model/keys.ts";
import { leaseAt, leaseKey } from "../../model/run.ts";
import { addressOf } from "../../transport/signer.ts";
import type { AccountSigner } from "../account.ts";
import {
  isOpenRequest,
  labelOf,
  ordersIn,
  type RunRecord,
  type StopRequest,
  stopRequestOf,
} from "../record.ts";
import type { StepContext } from "../steps/context.ts";
import { hasRemoteController, isManagedName, ORDER_IN_FLIGHT_SECONDS } from "./control.ts";
import { withSponsoredStops } from "./gas.ts";
import { setStopFlag, stopFlagOf } from "./stop-flag.ts";

const POLL_INTERVAL_MS = 2_000;
/** A controller that has just restarted needs two minutes to acknowledge a stop, and its node half a minute to copy that. */
const ACKNOWLEDGE_TIMEOUT_MS = 180_000;
/** How long a controller without runs may take to refund the allowance and end by itself. */
const EXIT_TIMEOUT_MS = 45_000;

/** The orders that a stop applies to. */
interface StopScope {
  readonly allowance: AccountSigner;
  readonly controller: RunSummary;
  /** The run's name on the chain. Undefined for all runs of the controller. */
  readonly label: string | undefined;
  /** Orders from this Unix time on belong to a run that has resumed from this one. */
  readonly until: number;
}

/** Stops the leases that a run's record names. */
type StopRecordedLeases = (context: StepContext) => Promise<void>;

/** Tells whether this is a user's record of a managed run, or of an order whose controller has not reported to this machine. */
export const isManagedStop = ({ account, record }: StepContext): boolean =>
  record.controller === undefined
    ? record.foreign !== undefined &&
      (isManagedName(record.name) || account.controllers.allowances.at(record.consumer) !== undefined)
    : !record.controller.isHere;

/** Returns once the run is no longer billed and cannot order again. The controller ends with the last of its runs. */
export async function stopManagedRun(
  context: StepContext,
  request: StopRequest,
  stopRecordedLeases: StopRecordedLeases,
): Promise<void> {
  const { account } = context;
  const access = withSponsoredStops(context.access, account.signers[0]);
  // Tell the controller at once, but do not let it delay anything. `ManagedStop` polls it again.
  const told = account.controllers.refresh(context.record, true);
  told.catch(() => undefined); // a stop never relies on the controller
  const scope = await findScope(context);
  if (scope !== undefined)
    return new ManagedStop({ ...context, access }, request, scope).run(stopRecordedLeases);
  const record = await told;
  if (hasRemoteController(record))
    throw new DekuperError("TIMED_OUT", "The run's controller is still being launched.");
  await stopRecordedLeases({ ...context, access, record });
}

/** Returns undefined if the controller's order is not mined, or if the user stops a controller and not its runs. */
async function findScope({ account, record }: StepContext): Promise<StopScope | undefined> {
  const { allowances } = account.controllers;
  const isController = isManagedName(record.name);
  const named = record.controller && { name: record.controller.allowance, address: record.consumer };
  const allowance = isController
    ? (await allowances.list()).findLast(({ name }) => name === record.name)
    : (named ?? allowances.at(record.consumer));
  if (allowance === undefined) return undefined;
  const controllers = await allowances.controllersOf(allowance);
  const at = controllers.findLastIndex(({ taskId, orderedAt }) =>
    record.controller ? taskId === record.controller.lease?.taskId : orderedAt * 1_000 <= record.createdAt,
  );
  const controller = controllers[at];
  if (controller === undefined) return undefined;
  if (isController && (await account.controllers.runsOf(allowance.address, controller.taskId)).length > 0)
    return undefined;
  // The machine with the task has recorded every order that was sent after the controller's end.
  const isKnown = record.task !== undefined || hasEnded(record);
  const last = (isKnown ? controller.endedAt : undefined) ?? Infinity;
  const inFlight = record.isClosed ? 0 : ORDER_IN_FLIGHT_SECONDS;
  return {
    controller,
    allowance: withSponsoredStops(account.access(allowance.address), account.signers[0]),
    label: isController ? undefined : labelOf(record.name),
    until: Math.min(controllers[at + 1]?.orderedAt ?? Infinity, last + inFlight),
  };
}

/** Tells whether a run is over for good, because its command has ended or this machine has stopped it before. */
function hasEnded({ end, wishes }: RunRecord): boolean {
  if (end?.outcome !== undefined && end.outcome !== "Stopped" && end.outcome !== "CutOff") return true;
  return wishes.some((one) => one.kind === "stop" && !one.isRelayed && !isOpenRequest(one));
}

class ManagedStop {
  readonly #context: StepContext;
  readonly #request: StopRequest;
  readonly #scope: StopScope;
  /** The leases that this call has stopped. In their first minute, the chain still shows them as running. */
  readonly #stopped = new Set<string>();

  constructor(context: StepContext, request: StopRequest, scope: StopScope) {
    this.#context = context;
    this.#request = request;
    this.#scope = scope;
  }

  async run(stopRecordedLeases: StopRecordedLeases): Promise<void> {
    const { account, access, signal } = this.#context;
    const [flagging, ending] = [this.#setFlag(), this.#endBilling(this.#context.record)];
    await Promise.allSettled([flagging, ending]); // neither may keep the other from finishing
    const [quietAt] = await Promise.all([flagging, ending]);
    const { unsureUntil = 0 } = await this.#load();
    const isQuiet = (): boolean => account.now() >= Math.max(quietAt, unsureUntil);
    if (!isQuiet()) {
      this.#report("billing has ended; making sure that no order is on its way");
      await this.#poll(() => this.#stopOrders().then(isQuiet));
    }
    const record = await this.#load();
    if (!hasRemoteController(record)) await stopRecordedLeases({ ...this.#context, record });
    // A lease that somebody else has stopped runs again if the chain drops that block.
    await untilNextBlock(access.market, signal);
    await this.#stopOrders();
    if (this.#context.record.controller !== undefined) return;
    // The controller's first report may have arrived meanwhile. Only that tells whether it has other runs.
    const latest = await this.#load();
    if (latest.controller !== undefined) await this.#endBilling(latest);
  }

  async #endBilling(record: RunRecord): Promise<void> {
    const { account, update } = this.#context;
    const { controllers } = account;
    await this.#stopOrders();
    if (this.#scope.label === undefined) return this.#stopController();
    if (record.controller === undefined) return;
    if (hasRemoteController(record)) this.#report("billing has ended; waiting for the controller");
    const answer = await this.#poll(async () => {
      const state = await controllers.acknowledgementOf(await this.#load());
      await this.#stopOrders();
      return state !== "pending" && state;
    }, ACKNOWLEDGE_TIMEOUT_MS);
    if (answer === undefined || answer === "silent") return controllers.takeOver(await this.#load());
    if (!(await this.#isControllerIdle())) return;
    const lease = leaseAt(this.#scope.controller, 0);
    await this.#poll(() => isBillingStopped(this.#scope.allowance.market, lease), EXIT_TIMEOUT_MS);
    await this.#stopController();
    const { unsureUntil } = await controllers.refresh(await this.#load(), true);
    // A controller that has acknowledged the stop has no order in flight.
    if (answer === "acknowledged" && unsureUntil !== undefined)
      await update((now) => ({ ...now, unsureUntil: account.now() }));
  }

  /** Sets the flag, unless no other machine can order. Returns the Unix time until which an earlier order may be mined. */
  async #setFlag(): Promise<number> {
    const { account, record, signal } = this.#context;
    const { allowance, controller, label } = this.#scope;
    if (record.task !== undefined || hasEnded(record)) return 0;
    const { market } = account.signers[0];
    // One flag at a time, because the transactions of a sweep's trials would compete for nonces.
    const release = await account.host.locks.take(`stop flags of ${controller.taskId}`, { signal });
    await setStopFlag(market, stopFlagOf(allowance.key, controller.taskId, label), signal).finally(release);
    const now = account.now();
    const { endedAt = now } = await market.run(controller.taskId);
    // A machine that takes over orders nothing for two minutes, so it cannot have missed a flag that was set this early.
    return record.controller && now < endedAt + QUOTE_SECONDS ? 0 : now + ORDER_IN_FLIGHT_SECONDS;
  }

  async #stopOrders(): Promise<void> {
    const { record, signal } = this.#context;
    const { allowance, controller, label, until } = this.#scope;
    const isOwn = ({ taskId, order, orderedAt }: RunSummary): boolean =>
      ordersIn(record).includes(taskId) ||
      (orderedAt >= controller.orderedAt &&
        orderedAt < until &&
        (label === undefined || runName(allowance.key, order) === label));
    const leases = (await allowance.market.runs(addressOf(allowance)))
      .flatMap((order) => (isOwn(order) ? order.leases : []))
      .filter((lease) => lease.state === "running" && !this.#stopped.has(leaseKey(lease)));
    const { now, why } = this.#request;
    await stopRun({
      ...allowance,
      run: { leases, spec: (record.task ?? record.run)?.spec },
      now,
      why,
      signal,
    });
    for (const lease of leases) this.#stopped.add(leaseKey(lease));
  }

  /** Tells whether all of the controller's runs have ended or are being stopped. */
  async #isControllerIdle(): Promise<boolean> {
    const { allowance, controller } = this.#scope;
    const runs = await this.#context.account.controllers.runsOf(addressOf(allowance), controller.taskId);
    return runs.every((run) => run.end !== undefined || stopRequestOf(run) !== undefined);
  }

  async #stopController(): Promise<void> {
    const { account, signal } = this.#context;
    const { controller } = this.#scope;
    const parent = withSponsoredStops(account.access(controller.consumer), account.signers[0]);
    const lease = leaseAt(controller, 0);
    // The trials of a sweep share the controller.
    const release = await account.host.locks.take(`stop of ${lease.taskId}`, { signal });
    try {
      if (await isBillingStopped(parent.market, lease))
        return await confirmStop({ ...parent, signal }, [lease]);
      const now = this.#request.now || parent.links.isSilent(lease.node);
      await stopRun({ ...parent, run: controller, now, why: this.#request.why, signal });
    } finally {
      release();
    }
  }

  #poll<Found>(look: () => Promise<Found | false>, forMs?: number): Promise<Found | undefined> {
    const { account, signal } = this.#context;
    return poll<Found>(look, { everyMs: POLL_INTERVAL_MS, forMs, signal, clock: account.host.clock });
  }

  #load(): Promise<RunRecord> {
    return this.#context.account.load(this.#context.record.id);
  }

  #report(doing: string): void {
    this.#context.emit({ kind: "activity", doing });
  }
}
