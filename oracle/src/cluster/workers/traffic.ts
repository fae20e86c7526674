import type { AgentState } from "../agents/agent-state.ts";
import type { Traffic } from "../driver.ts";

/** Returns the bytes that current pods have exchanged with the Internet. */
export function trafficOf(states: readonly (AgentState | undefined)[]): Traffic {
  const sum = (of: "sent" | "received") => states.reduce((all, state) => all + (state?.[of] ?? 0), 0);
  return { sent: sum("sent"), received: sum("received") };
}

/** Computes the traffic since the last call. */
export class TrafficMeter {
  private seen = new Map<string, Traffic>();

  /** Takes each pod's byte counters, keyed by UID, and returns their total increase since the last call. */
  read(now: ReadonlyMap<string, Traffic>): Traffic {
    const grown = { sent: 0, received: 0 };
    for (const [uid, { sent, received }] of now) {
      const before = this.seen.get(uid);
      grown.sent += Math.max(0, sent - (before?.sent ?? 0));
      grown.received += Math.max(0, received - (before?.received ?? 0));
    }
    this.seen = new Map(now);
    return grown;
  }
}
