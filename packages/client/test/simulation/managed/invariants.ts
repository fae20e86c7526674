import { isDekuperError, mismatchedProtocolOf, type Outcome } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { StoredError } from "../../../src/model/stored-error.ts";
import { isManagedName, ORDER_IN_FLIGHT_SECONDS } from "../../../src/run/managed/control.ts";
import { ordersIn, type PendingOrder, type RunRecord } from "../../../src/run/record.ts";
import { type Chain, type ChainObserver, costOfLease, type Lease } from "../chain.ts";
import { EXPECTED } from "../invariants.ts";
import type { MachineObserver } from "../machine.ts";
import type { Pod, PodObserver } from "../pod.ts";
import type { Program } from "../program.ts";
import type { Provider } from "../provider.ts";
import { short, type World } from "../world.ts";

/** What the user has agreed to for one managed run, and what has become of it. */
interface Entry {
  budget: bigint;
  extensionSeconds: number;
  /** True once a stop has returned, on any machine. */
  isStopped?: boolean;
  readonly leases: Lease[];
}

/** Watches chain, providers and all machines, and ends the history when a promise about a managed run is broken. */
export class ManagedInvariants implements ChainObserver, PodObserver, MachineObserver {
  readonly providers: Provider[] = [];
  /** By the id of their record. */
  readonly entries = new Map<Hex, Entry>();
  /** The plans' totals, and what extensions may add. */
  agreed = 0n;
  onController: (pod: Pod) => void = () => undefined;
  /** Called when a controller's later order or its extension is mined, which its saved report cannot have yet. */
  onControllerPaid: () => void = () => undefined;
  onControllerEnded: (pod: Pod) => void = () => undefined;
  /** When `allowance close` has returned, and the controllers' orders, by allowance. */
  readonly #closedAt = new Map<Address, number>();
  readonly #controllers = new Map<Address, Hex>();
  readonly #world: World;
  readonly #chain: Chain;
  readonly #pending = new Map<Hex, { readonly record: RunRecord; readonly kind: PendingOrder["kind"] }>();

  constructor(world: World, chain: Chain) {
    [this.#world, this.#chain] = [world, chain];
    chain.observer = this;
  }

  onRecord(program: Program, record: RunRecord, before: RunRecord | undefined): void {
    const { id, name, task, budget, pending, phase, controller } = record;
    if (budget && !this.entries.has(id))
      this.entries.set(id, { budget: BigInt(budget.amount), extensionSeconds: 0, leases: [] });
    if (controller?.lease) this.#controllers.set(record.consumer, controller.lease.taskId);
    if (phase !== before?.phase) program.note(`records ${name} ${short(id)} as ${phase}`);
    if (controller?.goneAt && !before?.controller?.goneAt)
      program.note("finds the controller gone", task && "takeover");
    const mayHire = controller?.isHere || controller?.goneAt !== undefined;
    if (mayHire && before?.unsureUntil && !pending && ordersIn(record).length > ordersIn(before).length)
      program.note(`adopts order ${short(ordersIn(record).at(-1) as Hex)}`, "adoption");
    if (mayHire && pending && pending.lease.orderBefore !== before?.pending?.lease.orderBefore) {
      program.note(`records a pending ${pending.kind}`, `order ${pending.kind}`);
      this.#pending.set(pending.lease.taskId, { record, kind: pending.kind });
    }
    for (const [key, { error }] of Object.entries(mayHire ? record.retries : {})) {
      if (error.message === before?.retries[key]?.error.message) continue;
      program.note(`fails to ${key.split(" ")[0]}: ${error.message}`);
      this.onError(error);
    }
  }

  onError(error: unknown): void {
    const { code = "", message, stack } = error as StoredError & Error;
    if (code === "INSUFFICIENT_GAS") return; // one of the faults
    if (mismatchedProtocolOf(error) !== undefined) return; // only in the scripts that upgrade
    if (!EXPECTED.test(code) || (error instanceof Error && !isDekuperError(error)))
      this.#world.fail("no error is a surprise", `${code} ${stack ?? message}`);
  }

  onOrdered(lease: Lease): void {
    const world = this.#world;
    const { record, kind } = this.#pending.get(lease.taskId) ?? {};
    const entry = record && this.entries.get(record.id);
    if (record === undefined || entry === undefined) return;
    const isAtHome = !record.controller?.isHere;
    if (isAtHome) world.reached.add("order after a takeover");
    // The model has no nonces, which keep an order from following a `close`: see allowance-closing.slow.test.ts.
    const closedAt = this.#closedAt.get(lease.consumer) ?? Infinity;
    if (entry.isStopped || world.now > closedAt + ORDER_IN_FLIGHT_SECONDS)
      world.fail("a stop ends the pay", `${record.name} hires after its stop.`);
    const namesakes = [...this.#pending].flatMap(([taskId, other]) =>
      other.record.name === record.name && taskId !== lease.taskId
        ? (this.#chain.leases.get(taskId) ?? [])
        : [],
    );
    for (const other of namesakes) {
      const pod = this.#podAt(other);
      const isLeft = kind === "move" && record.pending?.before?.leases[0]?.taskId === other.taskId;
      if (this.#chain.isPaid(other) && !isLeft && !pod?.isOver && !pod?.stopped && !pod?.pause?.isFinal)
        world.fail("nothing is paid twice", `Lease ${short(other.taskId)} is paid too.`);
    }
    entry.leases.push(lease);
    if (!isAtHome && kind !== "first") this.onControllerPaid();
  }

  onExtended({ taskId }: Lease): void {
    const entry = this.entries.get(this.#pending.get(taskId)?.record.id ?? "0x");
    if (entry !== undefined) this.onControllerPaid();
    const added = entry?.leases.reduce((sum, lease) => sum + lease.extendedSeconds, 0) ?? 0;
    if (entry !== undefined && added > entry.extensionSeconds)
      this.#world.fail(
        "nothing is paid beyond the limits shown",
        `${added} s were added, and ${entry.extensionSeconds} s agreed.`,
      );
  }

  onStarted(pod: Pod): void {
    if (isManagedName(pod.round?.spec.name ?? "")) this.onController(pod);
  }

  onEnded(pod: Pod, _: Outcome): void {
    if (isManagedName(pod.round?.spec.name ?? "")) this.onControllerEnded(pod);
  }

  onSaved(): void {} // the other histories check that saved work is found
  onCopied(): void {} // likewise

  onDelivered(program: Program): void {
    program.note("delivers a result", "delivery");
  }

  /** From now on nothing is paid for the run, nor for a controller that has no other. */
  onStopped({ id, controller }: RunRecord): void {
    const entry = this.entries.get(this.#pending.get(id)?.record.id ?? id);
    if (entry !== undefined) entry.isStopped = true;
    const own = controller?.runs === 1 ? controller.lease?.taskId : id;
    this.#requireUnpaid((lease) => lease.taskId === own || entry?.leases.includes(lease) === true);
  }

  /** From now on nothing is paid that an allowance had ordered when its closing began, nor its controller. */
  onClosed(allowance: Address, beganAt: number): void {
    if (!this.#closedAt.has(allowance)) this.#closedAt.set(allowance, this.#world.now);
    const controller = this.#controllers.get(allowance);
    this.#requireUnpaid(
      ({ taskId, consumer, orderedAt }) =>
        orderedAt < beganAt && (consumer === allowance || taskId === controller),
    );
  }

  /** A graceful stop gives a provider two minutes after its last progress, such as a command that starts late. */
  requireEndOfStop(isGraceful: boolean, leases: readonly { readonly taskId: Hex }[]): void {
    const world = this.#world;
    const seconds = isGraceful ? 200 : 45;
    const check = (taskId: Hex): void => {
      const lease = this.#chain.leases.get(taskId);
      const left = ((lease && this.#podAt(lease)?.round?.startedAt) ?? 0) + seconds - world.now;
      if (isGraceful && left > 0) world.clock.after(left * 1_000, () => check(taskId));
      else this.#requireUnpaid((one) => one === lease);
    };
    for (const { taskId } of leases) world.clock.after(seconds * 1_000, () => check(taskId));
  }

  /** Checks now, and again once a dropped block would show. */
  #requireUnpaid(isStopped: (lease: Lease) => boolean): void {
    const check = (): void => {
      const paid = [...this.#chain.leases.values()].find(
        (lease) => isStopped(lease) && this.#chain.isPaid(lease),
      );
      if (paid)
        this.#world.fail("a stop ends the pay", `Lease ${short(paid.taskId)} is still paid after its stop.`);
    };
    check();
    this.#world.clock.after(5_000, check);
  }

  /** Tells whether the last command of a run has succeeded, at a provider that has always answered. */
  hasSucceeded(id: Hex): boolean {
    const last = this.entries.get(id)?.leases.at(-1);
    const pod = last && this.#podAt(last);
    return pod?.round?.result?.statement.outcome === "Success" && pod.site.silentAt === 0;
  }

  /** Returns what accounts other than the user's still hold. */
  heldFrom(user: Address): bigint {
    const chain = this.#chain;
    const others = [...new Set([...chain.deposits.keys(), ...chain.tokens.keys()])].filter(
      (one) => one !== user,
    );
    return others.reduce((sum, one) => sum + chain.free(one) + (chain.tokens.get(one) ?? 0n), 0n);
  }

  /** Checks a history in which all runs have ended. */
  requireSettled(): void {
    const costOf = (leases: Iterable<Lease>) =>
      [...leases].reduce((sum, lease) => sum + costOfLease(lease), 0n);
    for (const { leases, budget } of this.entries.values())
      if (costOf(leases) > budget)
        this.#world.fail("nothing is paid beyond the limits shown", `A run has cost more than ${budget}.`);
    const cost = costOf(this.#chain.leases.values());
    if (cost > this.agreed)
      this.#world.fail(
        "nothing is paid beyond the limits shown",
        `All has cost ${cost}, above ${this.agreed}.`,
      );
  }

  #podAt({ node, taskId }: Lease): Pod | undefined {
    return this.providers.find(({ address }) => address === node)?.pods.get(taskId);
  }
}
