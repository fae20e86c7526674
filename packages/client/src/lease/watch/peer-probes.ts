import type { Address } from "viem";
import { within } from "../../base/clock.ts";
import type { PeerConnections } from "../../transport/connections.ts";

const PROBE_MS = 8_000;
/** Witnesses must miss a node for this long, in milliseconds. They begin to 10 seconds after its last heartbeat. */
const GONE_MS = 12_000;
const RETRY_DELAY_MS = 2_000;
/** After a longer time between two rounds of questions, this machine may have slept. In milliseconds. */
const SLEPT_MS = 30_000;

/** Finds out from other nodes whether a silent one is gone, or only out of this client's reach. */
export class PeerProbes {
  private readonly links: Pick<PeerConnections, "ask">;
  private readonly node: Address;
  private goneSince: number | undefined;
  private askedAt = 0;
  /** What the last round has found. */
  private isAgreed = false;

  constructor(links: Pick<PeerConnections, "ask">, node: Address) {
    this.links = links;
    this.node = node;
  }

  /** Call it after any sign of life. */
  reset(): void {
    this.goneSince = undefined;
  }

  /**
   * Call it while a question is unanswered. Of the node's `neighbours`, who would know of a planned restart, one must answer.
   * Any of them and of its `partners` can save it.
   */
  async isGone(neighbours: readonly Address[], partners: readonly Address[]): Promise<boolean> {
    const now = Date.now();
    if (neighbours.length === 0) return false;
    if (now < this.askedAt + RETRY_DELAY_MS) return this.goneSince !== undefined && this.isAgreed;
    if (now > this.askedAt + SLEPT_MS) this.reset();
    this.askedAt = now;
    const { links, node } = this;
    const verdicts = await Promise.all(
      [...new Set([...neighbours, ...partners])].map(async (witness) => {
        const answer = await links.ask(witness, "probe", { node }, within(PROBE_MS)).catch(() => undefined);
        return { witness, isGone: answer?.isGone };
      }),
    );
    const isHeard = verdicts.some(({ isGone }) => isGone === false);
    const isMissed = verdicts.some(({ witness, isGone }) => isGone === true && neighbours.includes(witness));
    this.goneSince = isMissed && !isHeard ? (this.goneSince ?? now) : undefined;
    this.isAgreed = this.goneSince !== undefined && Date.now() >= this.goneSince + GONE_MS;
    return this.isAgreed;
  }
}
