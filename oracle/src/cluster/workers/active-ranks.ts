import type { AgentState } from "../agents/agent-state.ts";
import type { PodJson } from "../api/kubernetes-api.ts";

/** A worker with its newest pod, and the state that the pod's agent last reported. */
export interface Worker {
  readonly rank: number;
  readonly pod: PodJson | undefined;
  readonly state: AgentState | undefined;
}

/** Returns the number of the latest attempt on any worker, or 0 if none has started. */
export function newestAttempt(workers: readonly Worker[]): number {
  return Math.max(0, ...workers.map(({ state }) => state?.attempt ?? 0));
}

/**
 * Returns the workers in the latest attempt, in rank order. A worker's index in this list is its `NODE_RANK`. Workers that
 * were missing when the attempt began are excluded.
 */
export function activeWorkersOf(workers: readonly Worker[]): readonly Worker[] {
  const attempt = newestAttempt(workers);
  if (attempt === 0) return [];
  const ranks = workers.find(({ state }) => state?.attempt === attempt)?.state?.workers;
  return ranks === undefined ? workers : workers.filter(({ rank }) => ranks.includes(rank));
}
