import type { ThreadStack } from "@dekuper/protocol";
import { timeoutSignal } from "../../base/clock.ts";
import { locateWorker, type RunRef } from "../../model/run.ts";
import type { PeerConnections } from "../../transport/connections.ts";

/**
 * The stacks of one worker's Python threads, those of its ranks first.
 *
 * @example
 * for (const { stacks = [] } of await run.stacks()) for (const { rank, place } of stacks) console.log(rank, place);
 */
export interface StacksOfWorker {
  readonly worker: number;
  /** Undefined if the worker did not answer. */
  readonly stacks: readonly ThreadStack[] | undefined;
}

/** A node accepts only so many requests of one consumer at a time. */
const MAX_CONCURRENT_REQUESTS = 8;
const STACKS_TIMEOUT_MS = 20_000;

/** Asks some of a run's `count` workers for their stacks. Throws only if none of them answers. */
export async function readStacks(
  links: Pick<PeerConnections, "ask">,
  run: Pick<RunRef, "leases">,
  { workers, count }: { readonly workers: readonly number[]; readonly count: number },
  signal: AbortSignal,
): Promise<StacksOfWorker[]> {
  const errors: unknown[] = [];
  const read = async (worker: number): Promise<StacksOfWorker> => {
    const { node, ...place } = locateWorker(run, worker, count);
    try {
      return {
        worker,
        ...(await links.ask(node, "stacks", place, timeoutSignal(STACKS_TIMEOUT_MS, signal))),
      };
    } catch (error) {
      signal.throwIfAborted();
      errors.push(error);
      return { worker, stacks: undefined };
    }
  };
  const found: StacksOfWorker[] = [];
  for (let at = 0; at < workers.length; at += MAX_CONCURRENT_REQUESTS)
    found.push(...(await Promise.all(workers.slice(at, at + MAX_CONCURRENT_REQUESTS).map(read))));
  if (errors.length === workers.length) throw errors[0];
  return found;
}
