import type { AgentState } from "../agents/agent-state.ts";
import type { WirePod } from "../api/kubernetes-api.ts";

/** One worker with its newest pod, and what the agent in it says. */
export interface Worker {
  readonly rank: number;
  readonly pod: WirePod | undefined;
  readonly state: AgentState | undefined;
}

/** Returns the number of the newest attempt on any worker; 0: none. */
export function newestAttempt(workers: readonly Worker[]): number {
  return Math.max(0, ...workers.map(({ state }) => state?.attempt ?? 0));
}

/**
 * The workers that take part in the newest attempt, by rank: their places in this list are the commands' `NODE_RANK`. Those that
 * were missing when it began are not among them.
 */
export function crewOf(workers: readonly Worker[]): readonly Worker[] {
  const attempt = newestAttempt(workers);
  if (attempt === 0) return [];
  const ranks = workers.find(({ state }) => state?.attempt === attempt)?.state?.workers;
  return ranks === undefined ? workers : workers.filter(({ rank }) => ranks.includes(rank));
}
