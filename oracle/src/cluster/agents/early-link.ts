import type { Clock } from "../../base/clock.ts";
import type { AgentConnection } from "./agent-link.ts";

/** When the first and last connection attempts are made. No pod starts sooner, and a later one is probably pulling an image. */
const FIRST_CONNECT_DELAY_MS = 400;
const CONNECT_DEADLINE_MS = 10_000;
/** Each delay is this fraction of the elapsed time, which gives at most about 30 attempts. */
const RETRY_DELAY_FRACTION = 0.1;

/**
 * Polls the agent of a newly scheduled pod, because the kubelet reports a container up to a second after it starts.
 * Returns the first connection on which the agent answers, or undefined if it never does or `signal` fires.
 */
export async function connectToStartingPod<Link extends Pick<AgentConnection, "firstTry" | "state" | "stop">>(
  connect: () => Link,
  clock: Pick<Clock, "now" | "sleep">,
  signal: AbortSignal,
): Promise<Link | undefined> {
  const began = clock.now();
  const ended = new Promise((resolve) => signal.addEventListener("abort", resolve, { once: true }));
  for (
    let ms = FIRST_CONNECT_DELAY_MS;
    clock.now() - began + ms <= CONNECT_DEADLINE_MS;
    ms = (clock.now() - began) * RETRY_DELAY_FRACTION
  ) {
    await clock.sleep(ms, signal);
    if (signal.aborted) break;
    const link = connect();
    await Promise.race([link.firstTry, ended]);
    if (link.state !== undefined && !signal.aborted) return link;
    await link.stop();
  }
  return undefined;
}
