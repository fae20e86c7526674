import { type Address, formatEther } from "viem";
import type { Clock } from "../chain/clock.ts";
import { suggestedTip } from "../chain/fees.ts";
import type { ChainReader } from "../chain/reader.ts";
import { FIXES, type GasProblem, type Health } from "../service/health.ts";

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
/** Number of leases for which an owner is told to send coin. */
const ADVISED_LEASES = 100;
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
  readonly health: Pick<Health, "gasProblem" | "hints">;
  /** Interval between two reads of the chain, in milliseconds. */
  readonly pollMs: number;
  readonly clock: Pick<Clock, "sleep">;
  /** Called with the coin below which the node stops selling, in wei. */
  readonly onReserve: (wei: bigint) => void;
}

/** Keeps `health.gasProblem` true to the chain until `signal` fires: a node that cannot end a lease must not sell one. */
export async function watchGas(deps: GasWatchDeps, signal: AbortSignal): Promise<void> {
  const { health, pollMs, clock } = deps;
  while (!signal.aborted) {
    await look(deps).catch(() => undefined); // the leases' loop reports an RPC that fails
    await clock.sleep(health.gasProblem === undefined ? CALM_POLLS * pollMs : pollMs, signal);
  }
}

export async function readGas(
  reader: Pick<ChainReader, "read" | "head">,
  node: Address,
): Promise<Pick<GasFacts, "coin" | "tip" | "baseFee">> {
  const [coin, tip] = await reader.read((client) =>
    Promise.all([client.getBalance({ address: node }), suggestedTip(client)]),
  );
  return { coin, tip, baseFee: reader.head?.baseFee ?? 0n };
}

/** Tells the owner what to do. The amount has two digits, rounded up. */
export function gasHintOf(problem: GasProblem, facts: GasFacts, node: Address): string {
  if (problem === "gas-too-dear") return FIXES[problem];
  const wei = reserveOf({ ...facts, leases: facts.leases + ADVISED_LEASES });
  const step = 10n ** BigInt(Math.max(0, String(wei).length - 2));
  const amount = formatEther(((wei + step - 1n) / step) * step);
  return `Send ${amount} of the chain's coin to ${node}. That pays for about ${ADVISED_LEASES} runs.`;
}

async function look({ node, reader, maxFeePerGas, leases, health, onReserve }: GasWatchDeps): Promise<void> {
  const facts = { ...(await readGas(reader, node)), maxFeePerGas, leases: leases() };
  const problem = gasProblemOf(facts);
  onReserve(reserveOf(facts));
  health.gasProblem = problem;
  if (problem !== undefined) health.hints[problem] = gasHintOf(problem, facts, node);
}
