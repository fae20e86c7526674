import { type Address, formatEther } from "viem";
import type { Clock } from "../chain/clock.ts";
import { suggestedTip } from "../chain/fees.ts";
import type { ChainReader } from "../chain/reader.ts";
import type { GasProblem } from "../service/health.ts";
import type { OracleLog } from "../service/log.ts";

export interface GasFacts {
  /** The operator's coin, in wei. */
  readonly coin: bigint;
  /** Wei per gas. */
  readonly baseFee: bigint;
  readonly tip: bigint;
  readonly maxFeePerGas: bigint;
  /** Number of leases that are not over. */
  readonly leases: number;
}

/** Gas of one claim and one completion, rounded up. */
const LEASE_GAS = 250_000n;
/** The coin falls slowly, so the daemon reads it only at every so many reads of the chain while there is enough. */
const CALM_POLLS = 12;

/** The coin with which a node can end its leases and one more, even if the base fee doubles. In wei. */
export function reserveOf({ baseFee, tip, leases }: GasFacts): bigint {
  return BigInt(leases + 1) * LEASE_GAS * (2n * baseFee + tip);
}

export function gasProblemOf(facts: GasFacts): GasProblem | undefined {
  if (facts.baseFee >= facts.maxFeePerGas) return "gas-too-dear";
  return facts.coin < reserveOf(facts) ? "no-gas" : undefined;
}

export interface GasWatchDeps {
  readonly node: Address;
  readonly reader: Pick<ChainReader, "read" | "head">;
  readonly maxFeePerGas: bigint;
  readonly leases: () => number;
  readonly health: { gasProblem: GasProblem | undefined };
  /** Interval between two reads of the chain, in milliseconds. */
  readonly pollMs: number;
  readonly clock: Pick<Clock, "sleep">;
  readonly log: Pick<OracleLog, "info" | "warn">;
}

/** Keeps `health.gasProblem` true to the chain until `signal` fires: a node that cannot end a lease must not sell one. */
export async function watchGas(deps: GasWatchDeps, signal: AbortSignal): Promise<void> {
  const { health, pollMs, clock } = deps;
  while (!signal.aborted) {
    await look(deps).catch(() => undefined); // the leases' loop reports an RPC that fails
    await clock.sleep(health.gasProblem === undefined ? CALM_POLLS * pollMs : pollMs, signal);
  }
}

async function look({ node, reader, maxFeePerGas, leases, health, log }: GasWatchDeps): Promise<void> {
  const [coin, tip] = await reader.read((client) =>
    Promise.all([client.getBalance({ address: node }), suggestedTip(client)]),
  );
  const facts = { coin, tip, baseFee: reader.head?.baseFee ?? 0n, maxFeePerGas, leases: leases() };
  const problem = gasProblemOf(facts);
  if (problem === health.gasProblem) return;
  health.gasProblem = problem;
  const hints = {
    "no-gas": `Send at least ${formatEther(reserveOf(facts) - coin)} of the chain's coin to ${node}.`,
    "gas-too-dear": "Raise gas.maxFeePerGas, or wait until gas is cheaper.",
  };
  if (problem === undefined) log.info({ node }, "selling-again");
  else log.warn({ node, reason: problem, hint: hints[problem] }, "not-selling");
}
