import type { Clock } from "../../chain/clock.ts";
import type { AgentLink } from "./agent-link.ts";

/** When the first and last connection attempts are made. No pod starts sooner, and a later one is probably pulling an image. */
const FIRST_MS = 400;
const LAST_MS = 10_000;
/** Each delay is this fraction of the elapsed time, which gives at most about 30 attempts. */
const PAUSE_SHARE = 0.1;

/**
 * Polls the agent of a newly scheduled pod, because the kubelet reports a container up to a second after it starts.
 * Returns the first connection on which the agent answers, or undefined if it never does or `signal` fires.
 */
export async function earlyLink<Link extends Pick<AgentLink, "firstTry" | "state" | "stop">>(
  connect: () => Link,
  clock: Pick<Clock, "now" | "sleep">,
  signal: AbortSignal,
): Promise<Link | undefined> {
  const began = clock.now();
  const ended = new Promise((resolve) => signal.addEventListener("abort", resolve, { once: true }));
  for (let ms = FIRST_MS; clock.now() - began + ms <= LAST_MS; ms = (clock.now() - began) * PAUSE_SHARE) {
    await clock.sleep(ms, signal);
    if (signal.aborted) break;
    const link = connect();
    await Promise.race([link.firstTry, ended]);
    if (link.state !== undefined && !signal.aborted) return link;
    await link.stop();
  }
  return undefined;
}
