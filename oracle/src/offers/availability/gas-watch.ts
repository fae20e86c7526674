import {
  coinSpentOn,
  coinToSend,
  type DekuperError,
  formatSeconds,
  type LeaseRef,
  lacksCoin,
  type Network,
  type Refusal,
} from "@dekuper/protocol";
import type { Address } from "viem";
import type { Clock } from "../../base/clock.ts";
import type { OracleLog } from "../../base/log.ts";
import type { ContractCall } from "../../chain/calls.ts";
import type { ActiveLease } from "../../chain/leases.ts";
import type { ChainReader } from "../../chain/reader.ts";
import type { GasBudget } from "../../chain/transactions.ts";
import type { LeaseRecord } from "../../storage/journal/leases.ts";
import {
  type GasState,
  gasHintOf,
  gasProblemOf,
  readGasBalanceAndPrices,
  requiredGasReserve,
  weiToCompleteLeases,
} from "./gas-reserve.ts";
import type { Health } from "./health.ts";

type CommittedLease = LeaseRef &
  Pick<LeaseRecord, "order" | "quote" | "steps" | "result" | "left" | "keepsUntil">;

export interface GasWatchDeps {
  readonly node: Address;
  readonly network: Pick<Network, "chain" | "deployment">;
  readonly reader: Pick<ChainReader, "read" | "head" | "now">;
  readonly maxFeePerGas: bigint;
  readonly leases: () => readonly CommittedLease[];
  readonly health: Pick<Health, "gasProblem" | "hints">;
  /** Interval between two reads of the chain, in milliseconds. */
  readonly pollMs: number;
  readonly clock: Pick<Clock, "sleep">;
  readonly log: Pick<OracleLog, "warn">;
  /** Called with the gas balance below which the node stops accepting orders, in wei. */
  readonly onReserve: (wei: bigint) => void;
}

/** The gas balance falls slowly, so while it is sufficient it is read only once in this many chain polls. */
const POLLS_PER_BALANCE_CHECK = 12;

const CALL_DESCRIPTIONS: Readonly<Record<ContractCall["name"], string>> = {
  register: "register",
  announce: "announce its offer and still end its leases",
  claim: "claim its pay and still end its leases",
  complete: "end a lease",
};

/**
 * Monitors the node's gas balance. It refuses leases that the node could not afford to complete, and blocks transactions
 * that would spend the reserve for completing current ones.
 */
export class GasWatch implements GasBudget {
  private readonly deps: GasWatchDeps;
  private read: Pick<GasState, "coin" | "prices" | "baseFee"> | undefined;
  private used: NonNullable<GasState["used"]> = {};
  private lastClaim: bigint | undefined;
  private registration: bigint | undefined;
  /** Whether a refusal has been logged since the balance was last read. */
  private hasWarned = false;
  /** Returns a lease's on-chain terms. */
  termsOf: (lease: LeaseRef) => Pick<ActiveLease, "endsAt"> | undefined = () => undefined;

  constructor(deps: GasWatchDeps) {
    this.deps = deps;
  }

  /** Keeps `health.gasProblem` up to date until `signal` fires. */
  async run(signal: AbortSignal): Promise<void> {
    const { health, pollMs, clock } = this.deps;
    for (;;) {
      const isCalm = this.read !== undefined && health.gasProblem === undefined;
      await clock.sleep(isCalm ? POLLS_PER_BALANCE_CHECK * pollMs : pollMs, signal);
      if (signal.aborted) return;
      await this.look();
    }
  }

  /** Refreshes the gas balance and prices. If no RPC responds, it keeps the old values, and the lease loop reports the outage. */
  async look(): Promise<void> {
    const { reader, network, node, health, onReserve } = this.deps;
    this.read = await readGasBalanceAndPrices(reader, network.deployment, node).catch(() => this.read);
    const facts = this.facts();
    if (facts === undefined) return;
    this.hasWarned = false;
    onReserve(requiredGasReserve(facts));
    health.gasProblem = gasProblemOf(facts);
    if (health.gasProblem !== undefined) health.hints[health.gasProblem] = gasHintOf(facts, node, network);
  }

  /** Returns a refusal if the node cannot afford the gas for another `seconds` of lease time. */
  refusalOf(seconds: number): Refusal | undefined {
    const { node, network, log } = this.deps;
    const facts = this.facts();
    if (facts === undefined) return { reason: "chain-unreadable" };
    const reason = gasProblemOf(facts, seconds);
    if (reason === undefined) return undefined;
    const hint = gasHintOf(facts, node, network, seconds);
    if (!this.hasWarned) log.warn({ reason, duration: formatSeconds(seconds), hint }, "order-needs-gas");
    this.hasWarned = true;
    return { reason };
  }

  async allow(call: ContractCall["name"], estimate: bigint): Promise<void> {
    // The reserve exists to complete leases, so that call is always allowed.
    if (call === "complete") return;
    if (this.lackFor(call, estimate) !== undefined) {
      if (call === "register") this.registration = estimate;
      await this.look(); // The balance may have been topped up.
      const lack = this.lackFor(call, estimate);
      if (lack !== undefined) throw lack;
    }
    this.registration = undefined;
    // Deduct the cost from the cached balance, because many leases may claim payment before the next read.
    this.read &&= { ...this.read, coin: this.read.coin - coinSpentOn(estimate, this.read.prices) };
  }

  async explain(call: ContractCall["name"], estimate: bigint): Promise<DekuperError | undefined> {
    await this.look();
    return this.lackFor(call, estimate);
  }

  learn(call: string, gasUsed: bigint): void {
    if (call === "complete") this.used = { ...this.used, complete: gasUsed };
    if (call !== "claim") return;
    // A claim that writes new contract storage costs extra, so use the cheaper of the last two as the estimate.
    const { lastClaim } = this;
    if (lastClaim !== undefined)
      this.used = { ...this.used, claim: gasUsed < lastClaim ? gasUsed : lastClaim };
    this.lastClaim = gasUsed;
  }

  private lackFor(call: ContractCall["name"], estimate: bigint): DekuperError | undefined {
    const facts = this.facts();
    if (facts === undefined) return undefined;
    const toSend = coinToSend(estimate, facts.prices);
    const toKeep =
      call === "complete" ? 0n : coinSpentOn(estimate, facts.prices) + weiToCompleteLeases(facts);
    const lack = { account: this.deps.node, has: facts.coin, needs: toSend > toKeep ? toSend : toKeep };
    return lack.has < lack.needs ? lacksCoin(this.deps.network, CALL_DESCRIPTIONS[call], lack) : undefined;
  }

  private facts(): GasState | undefined {
    const { read, used, registration } = this;
    const { maxFeePerGas, leases } = this.deps;
    const left = leases().flatMap((lease) => this.secondsLeftOf(lease) ?? []);
    return read && { ...read, maxFeePerGas, used, registration, leases: left };
  }

  /** Returns how long a lease may still run, or undefined if the node has no transactions to send for it. */
  private secondsLeftOf(lease: CommittedLease): number | undefined {
    const { steps, quote, order, result, left, keepsUntil } = lease;
    const now = this.deps.reader.now();
    if (steps.has("completed") || !(steps.has("hired") || (quote?.expiry ?? 0) >= now)) return undefined;
    if ((result ?? left) !== undefined && keepsUntil === undefined) return 0;
    const terms = this.termsOf(lease);
    return terms === undefined ? order.duration : terms.endsAt - now;
  }
}
