import { HEARTBEAT_INTERVAL_MS, type Heartbeat, heartbeatIntervalMs } from "@dekuper/protocol";

/** Throttles a node's heartbeats. The node produces one every two seconds, and the larger the market, the fewer are published. */
export class HeartbeatThrottle {
  private last: (Heartbeat & { readonly intervalMs: number }) | undefined;
  private earlyAt = Number.NEGATIVE_INFINITY;

  /**
   * Returns the heartbeat, with its interval added, if it is due. A change in load or health is published early, but only once per
   * interval, so a busy market causes at most twice the traffic of an idle one. `liveNodes` includes this node.
   */
  next(heartbeat: Heartbeat, liveNodes: number): Heartbeat | undefined {
    const { last } = this;
    const intervalMs = heartbeatIntervalMs(liveNodes);
    // The clock may have been set back.
    const since = (at: number) => Math.abs(heartbeat.issuedAt - at);
    if (last !== undefined) {
      const canWait = since(last.issuedAt) + HEARTBEAT_INTERVAL_MS < Math.min(last.intervalMs, intervalMs);
      const isNews = (["freeGpus", "leases", "health"] as const).some((key) => last[key] !== heartbeat[key]);
      if (canWait && (!isNews || since(this.earlyAt) < intervalMs)) return undefined;
      if (canWait) this.earlyAt = heartbeat.issuedAt;
    }
    this.last = { ...heartbeat, intervalMs };
    return this.last;
  }

  /**
   * Returns a final heartbeat with the shortest interval, so that peers soon notice the shutdown. Returns undefined if the
   * interval is already that short, or nothing was sent yet.
   */
  farewell(nowMs: number): Heartbeat | undefined {
    const { last } = this;
    if (last === undefined || last.intervalMs === HEARTBEAT_INTERVAL_MS) return undefined;
    return { ...last, seq: last.seq + 1, issuedAt: nowMs, freeGpus: 0, intervalMs: HEARTBEAT_INTERVAL_MS };
  }
}
