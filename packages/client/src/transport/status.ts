import type { RunStatus } from "@dekuper/protocol";
import { within } from "../base/clock.ts";
import type { LeaseAt } from "../model/run.ts";
import type { Links } from "./links.ts";

/** Time for a node to answer a request that needs no work, in milliseconds. */
export const ANSWER_MS = 10_000;

/** Asks a lease's node for its status, once. */
export function askStatus(
  links: Pick<Links, "ask">,
  { node, taskId, index }: LeaseAt,
  signal?: AbortSignal,
  answerMs = ANSWER_MS,
): Promise<RunStatus> {
  return links.ask(node, "status", { taskId, index }, within(answerMs, signal));
}
