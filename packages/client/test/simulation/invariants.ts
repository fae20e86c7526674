import { type BundleInfo, type Digest, isDekuperError, type Outcome } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { Condition } from "../../src/model/conditions.ts";
import type { StoredError } from "../../src/model/stored-error.ts";
import { overviewOf } from "../../src/run/overview.ts";
import type { RunRecord } from "../../src/run/record.ts";
import { requireArrived } from "./acknowledgements.ts";
import { type Chain, type ChainObserver, costOfLease, type Lease } from "./chain.ts";
import { confirmedSeconds, type Entry, Ledger, leasesOf, reachable, type Work } from "./ledger.ts";
import type { Machine, MachineObserver } from "./machine.ts";
import { FILE_STEP, type Output, type Pod, type PodObserver, type Saved } from "./pod.ts";
import type { Program } from "./program.ts";
import type { Provider } from "./provider.ts";
import { short, type World } from "./world.ts";

/** An order that was recorded before a stop leaves the machine within this time, in seconds. */
const SENDING_SECONDS = 3;
/** Errors that the troubles of a history explain. */
export const EXPECTED =
  /^(RPC_UNAVAILABLE|TRANSACTION_|PEER_UNREACHABLE|TIMED_OUT|NO_NODE_FITS|WRONG_STATE|RUN_EXISTS|NOT_|INSUFFICIENT_FUNDS|INPUT_MISSING|NODE_UNTRUSTED|ENDORSEMENTS_UNREADABLE)/;

const newer = (one: Saved | undefined, other: Saved | undefined): Saved | undefined =>
  (other?.savedAt ?? 0) > (one?.savedAt ?? 0) ? other : one;

/** Watches chain, providers and disk, and ends the history when a promise to the user is broken. All runs have one name. */
export class Invariants implements ChainObserver, PodObserver, MachineObserver {
  readonly ledger = new Ledger();
  readonly providers: Provider[] = [];
  readonly #world: World;
  readonly #chain: Chain;
  readonly #machine: Machine;

  constructor(world: World, chain: Chain, machine: Machine) {
    [this.#world, this.#chain, this.#machine] = [world, chain, machine];
    [chain.observer, machine.observer] = [this, this];
  }

  onRecord(program: Program, record: RunRecord, before: RunRecord | undefined): void {
    const entry = this.ledger.enter(program, record);
    const name = `run ${short(record.id)}`;
    if (record.phase !== before?.phase)
      program.note(`records ${name} as ${record.phase}`, `phase ${record.phase}`);
    if (record.end && !before?.end)
      program.note(`records its end: ${record.end.words}`, `end ${record.end.kind}`);
    if (record.pending && !before?.pending) {
      program.note(`records a pending ${record.pending.kind}`, `order ${record.pending.kind}`);
      // A copy may arrive while a replacement is prepared, but nothing is copied during a move.
      const { pod } = entry.last ?? {};
      const { kind, lease } = record.pending;
      if (kind === "move" && pod !== undefined)
        entry.move = { taskId: lease.taskId, saved: pod.round?.saved, from: pod, at: this.#world.now };
    }
    if (Object.keys(record.vacancies).length > 0 && this.#podOf(record)?.isOver !== false)
      entry.owed = newer(entry.owed, entry.copied);
    for (const [key, { error }] of Object.entries(record.retries)) {
      if (error.message === before?.retries[key]?.error.message) continue;
      program.note(`fails to ${key.split(" ")[0]}: ${error.message}`);
      const isLost = error.message.includes("this machine lacks") && this.#machine.copied.has(record.id);
      if (isLost) this.#world.fail("no error is a surprise", `The inputs of ${name} were copied.`);
      this.onError(error);
    }
  }

  onError(error: unknown): void {
    const { code = "", message, stack } = error as StoredError & Error;
    if (code === "INSUFFICIENT_GAS" && this.#chain.withoutGas.size > 0) return;
    if (!EXPECTED.test(code) || (error instanceof Error && !isDekuperError(error)))
      this.#world.fail("no error is a surprise", `${code} ${stack ?? message}`);
  }

  onOrderSent(taskId: Hex): void {
    const entry = [...this.ledger.entries.values()].find(
      ({ record }) => record.pending?.lease.taskId === taskId,
    );
    if (entry === undefined) {
      this.#world.fail("nothing is paid twice", `No record knows order ${short(taskId)}.`);
      return;
    }
    this.ledger.orders.set(taskId, entry);
    if (this.#world.now > (entry.stoppedAt ?? Number.POSITIVE_INFINITY) + SENDING_SECONDS)
      this.#world.fail("a stop ends the pay", `Run ${short(entry.record.id)} hires after its stop.`);
  }

  onOrdered(lease: Lease): void {
    const world = this.#world;
    const entry = this.ledger.orders.get(lease.taskId) as Entry;
    for (const other of this.#chain.leases.values()) {
      const pod = this.#podAt(other);
      const isEnding = pod?.keepsUntil === undefined && (pod?.isOver || pod?.stopped !== undefined);
      const isMoving =
        leasesOf(entry).includes(other) && (pod?.pause?.isFinal || entry.record.pending?.kind === "move");
      if (other !== lease && this.#chain.isPaid(other) && !isEnding && !isMoving)
        world.fail("nothing is paid twice", `Lease ${short(other.taskId)} is paid too.`);
    }
    const [first] = leasesOf(entry);
    const { price, task } = entry.proposal;
    const mostRate = first === undefined ? (entry.raisedRate ?? price?.ratePerHour) : task.rateCap;
    if (task.budget === undefined && entry.record.pending?.kind === "replace")
      world.reached.add("replacement within the default budget");
    entry.leases.push(lease);
    entry.startedAt ??= world.now;
    if (lease.ratePerHour > (mostRate ?? lease.ratePerHour))
      world.fail(
        "nothing is paid beyond the limits shown",
        `The rate ${lease.ratePerHour} is above ${mostRate}.`,
      );
    if (costOfLease(lease) > entry.budget)
      world.fail("nothing is paid beyond the limits shown", `The order may cost more than ${entry.budget}.`);
  }

  onExtended(lease: Lease): void {
    const family = this.ledger.familyOf(this.ledger.orders.get(lease.taskId) as Entry);
    const agreed = family.reduce((sum, one) => sum + one.extensionSeconds + one.warmSeconds, 0);
    const added = family.flatMap(({ leases }) => leases).reduce((sum, one) => sum + one.extendedSeconds, 0);
    if (added > agreed)
      this.#world.fail(
        "nothing is paid beyond the limits shown",
        `${added} s were added, and ${agreed} s agreed.`,
      );
  }

  onStarted(pod: Pod): void {
    const world = this.#world;
    const entry = this.ledger.entryAt(pod);
    const { round } = pod;
    if (entry === undefined || round === undefined) return;
    const { move, last, proposal, extensionSeconds } = entry;
    const moved = move?.taskId === pod.taskId ? move.saved : reachable(move);
    const owed = [moved, reachable(entry.resumes)].reduce(newer, entry.owed);
    if (round.saved !== undefined) world.reached.add(last ? "restored checkpoint" : "resumed checkpoint");
    if (newer(round.saved, owed) !== round.saved)
      world.fail("the newest saved work is found", `The run should begin at step ${owed?.step}.`);
    if (round.spec.duration > proposal.task.spec.duration + extensionSeconds)
      world.fail("nothing is paid beyond the limits shown", "The command has more time than was agreed.");
    if (last?.outcome === "Success" && last.pod.site.silentAt === 0)
      world.fail("the result arrives once", "The command runs again after its success.");
    entry.last = { pod, round: round.number };
  }

  onSaved(digest: Digest, saved: Saved): void {
    this.ledger.checkpoints.set(digest, saved);
  }

  onEnded(pod: Pod, outcome: Outcome): void {
    const entry = this.ledger.entryAt(pod);
    if (entry?.last?.pod !== pod) return;
    entry.last.outcome = outcome;
    const { startedAt = 0, proposal, record } = entry;
    const early = startedAt + proposal.task.spec.duration + confirmedSeconds(record) - this.#world.now;
    if (outcome !== "TimeLimit" || confirmedSeconds(record) === 0) return;
    this.#world.reached.add(leasesOf(entry).length > 1 ? "extension through a move" : "extension used up");
    if (early > 0) this.#world.fail("an extension holds", `The time limit has come ${early} s early.`);
  }

  onAcknowledged(pod: Pod, digest: Digest): void {
    requireArrived(this.#machine, pod, this.ledger.entryAt(pod), digest);
  }

  onCopied(id: Hex, checkpoint: BundleInfo): void {
    this.ledger.noteCopy(id, checkpoint);
  }

  onDelivered(program: Program, id: Hex): void {
    const { deliverers } = this.ledger.entries.get(id) as Entry;
    program.note(`delivers the result of run ${short(id)}`, "delivery");
    if (this.#machine.records.get(id)?.isDelivered || deliverers.includes(program))
      this.#world.fail("the result arrives once", "The result has been delivered before.");
    deliverers.push(program);
  }

  /** Returns the checkpoint that `resume` must find now, if nothing changes meanwhile. */
  newestWork(since: number): Work | undefined {
    const entries = [...this.ledger.entries.values()].filter(({ last }) => last !== undefined);
    /** The inputs of the newer runs that have files, but no checkpoint. They count before the work of another script. */
    const scripts = new Set<boolean>();
    for (const { last, copied, proposal } of entries.toSorted(
      (one, other) => (other.startedAt ?? 0) - (one.startedAt ?? 0),
    )) {
      const { pod, round, outcome } = last as NonNullable<typeof last>;
      const isThere = pod.site.silentAt < since && pod.round?.number === round;
      const { digest, takenAt = 0 } = (isThere && pod.round?.checkpoint) || {};
      const found = digest && takenAt < since ? this.ledger.checkpoints.get(digest) : copied;
      const script = proposal.task.inputs !== undefined;
      if (scripts.has(!script)) return undefined;
      if (found !== undefined) return { saved: found, from: pod, at: since, copied };
      if (outcome === "Success") return undefined;
      if (!pod.isOver || (pod.round?.step ?? 0) >= FILE_STEP) scripts.add(script);
    }
    return undefined;
  }

  /** Returns the conditions that a list of runs would show now. */
  conditionsOf(entry: Entry): readonly Condition[] {
    const tasks = leasesOf(entry).map((lease) => this.#chain.summaryOf(lease));
    return overviewOf({ key: undefined as never, tasks, record: entry.record }, this.#world.now).conditions;
  }

  /** Checks that a run which the user has stopped costs nothing more. */
  requireUnpaid(entry: Entry, why: string): void {
    const paid = leasesOf(entry).find((lease) => this.#chain.isPaid(lease));
    if (paid !== undefined && !this.ledger.isSuperseded(entry))
      this.#world.fail("a stop ends the pay", `Lease ${short(paid.taskId)} is still paid ${why}.`);
  }

  /** Tells whether a run's command has come to its own end, at a provider that was not given up before. */
  hasResult({ last, record }: Entry): boolean {
    return (last?.outcome === "Success" || last?.outcome === "TimeLimit") && last.pod === this.#podOf(record);
  }

  /** Checks a history in which all runs have ended. */
  requireSettled(): void {
    const world = this.#world;
    for (const entry of this.ledger.entries.values()) {
      const { record, last } = entry;
      const name = `Run ${short(record.id)}`;
      const family = this.ledger.familyOf(entry);
      const cost = family
        .flatMap(({ leases }) => leases)
        .reduce((sum, lease) => sum + costOfLease(lease), 0n);
      if (family.every(({ budget }) => cost > budget))
        world.fail("nothing is paid beyond the limits shown", `${name} has cost ${cost}, above its budget.`);
      if (last === undefined || !this.hasResult(entry)) continue;
      const bytes = this.#machine.folders.get(record.folder ?? "")?.files.get("result");
      const output: Output | undefined = bytes && JSON.parse(Buffer.from(bytes).toString());
      if (!record.isDelivered || output?.taskId !== last.pod.taskId || output.round !== last.round)
        world.fail("the result arrives once", `${name} has ${JSON.stringify(output)} in its folder.`);
    }
  }

  #podAt({ node, taskId }: Pick<Lease, "node" | "taskId">): Pod | undefined {
    return this.providers.find(({ address }) => address === node)?.pods.get(taskId);
  }

  #podOf({ run }: RunRecord): Pod | undefined {
    return run?.leases[0] && this.#podAt(run.leases[0]);
  }
}
