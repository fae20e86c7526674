import type { AnswerOf } from "@dekuper/protocol";
import type { Clock } from "../base/clock.ts";

/** After this long, the client is told that the cluster is slow. The client's own timeout is three times as long. */
const SLOW_CLUSTER_THRESHOLD_MS = 5_000;
/** How long an order tolerates an unresponsive cluster after its last successful `prepare` response. */
export const CLUSTER_OUTAGE_GRACE_MS = 60_000;

type PrepareResponse = AnswerOf<"prepare">;

/** Keeps an order's preparation alive while the API server is briefly slow or failing, as when many pods start at once. */
export class ClusterOutageTolerance {
  private readonly clock: Clock;
  private readonly lastGood = new Map<string, { readonly at: number; readonly ratePerHour: bigint }>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Returns the `prepare` response for a lease. If the cluster is slow or unreachable, it tells the client to poll again. */
  async answer(lease: string, coming: Promise<PrepareResponse>): Promise<PrepareResponse> {
    const { clock, lastGood } = this;
    for (const [name, { at }] of lastGood)
      if (clock.now() - at > CLUSTER_OUTAGE_GRACE_MS) lastGood.delete(name);
    const last = lastGood.get(lease);
    const noted = coming.then((answer) => {
      if ("isReady" in answer && !answer.isQueued)
        lastGood.set(lease, { at: clock.now(), ratePerHour: answer.ratePerHour });
      return answer;
    });
    if (last === undefined) return noted;
    const done = new AbortController();
    const answer = await Promise.race([noted, clock.sleep(SLOW_CLUSTER_THRESHOLD_MS, done.signal)]).finally(
      () => done.abort(),
    );
    if (answer && !("refused" in answer && answer.refused.reason === "cluster-unreachable")) return answer;
    return { isReady: false, doing: "waiting for its cluster", ratePerHour: last.ratePerHour };
  }
}
