import type { Address } from "viem";
import { timeoutSignal } from "../../base/clock.ts";
import type { PeerConnections } from "../../transport/connections.ts";

const PROBE_TIMEOUT_MS = 8_000;
/** How long peers must keep reporting a node as gone. They start to do so 10 seconds after its last heartbeat. */
const GONE_AFTER_MS = 12_000;
const RETRY_DELAY_MS = 2_000;
/** A longer gap than this between two rounds of probes suggests that this machine was asleep. */
const MAX_PROBE_GAP_MS = 30_000;

/** Asks other nodes whether an unresponsive node is really gone, or only unreachable from this client. */
export class PeerProbes {
  private readonly links: Pick<PeerConnections, "ask">;
  private readonly node: Address;
  private goneSince: number | undefined;
  private askedAt = 0;
  /** True if the last round of probes concluded that the node is gone. */
  private isAgreed = false;

  constructor(links: Pick<PeerConnections, "ask">, node: Address) {
    this.links = links;
    this.node = node;
  }

  /** Call this whenever the node shows a sign of life. */
  reset(): void {
    this.goneSince = undefined;
  }

  /**
   * Call this while a status request is unanswered. At least one of the node's `neighbours`, which would know about a
   * planned restart, must report it as gone. Any neighbour, or any of the run's other nodes (`partners`), can veto that by
   * reporting it as alive.
   */
  async isGone(neighbours: readonly Address[], partners: readonly Address[]): Promise<boolean> {
    const now = Date.now();
    if (neighbours.length === 0) return false;
    if (now < this.askedAt + RETRY_DELAY_MS) return this.goneSince !== undefined && this.isAgreed;
    if (now > this.askedAt + MAX_PROBE_GAP_MS) this.reset();
    this.askedAt = now;
    const { links, node } = this;
    const verdicts = await Promise.all(
      [...new Set([...neighbours, ...partners])].map(async (peer) => {
        const answer = await links
          .ask(peer, "probe", { node }, timeoutSignal(PROBE_TIMEOUT_MS))
          .catch(() => undefined); // a silent or untrusted peer has no vote
        return { witness: peer, isGone: answer?.isGone };
      }),
    );
    const isHeard = verdicts.some(({ isGone }) => isGone === false);
    const isMissed = verdicts.some(
      ({ witness: peer, isGone }) => isGone === true && neighbours.includes(peer),
    );
    this.goneSince = isMissed && !isHeard ? (this.goneSince ?? now) : undefined;
    this.isAgreed = this.goneSince !== undefined && Date.now() >= this.goneSince + GONE_AFTER_MS;
    return this.isAgreed;
  }
}
