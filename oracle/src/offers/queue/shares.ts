import type { AnswerOf } from "@dekuper/protocol";
import type { Address } from "viem";
import type { PeerNode } from "../../peers/peer-node.ts";

const MAX_AGE_MS = 2_000;
const REQUEST_TIMEOUT_MS = 2_000;
/** A node that restarts keeps its runs, so its last answer counts for a while. */
const MEMORY_MS = 5 * 60_000;

/** Learns how many GPUs each member uses at a lab's other nodes. The chain has their leases, but not their sizes. */
export class LabShares {
  /** Set once the node is on the network. */
  peer: Pick<PeerNode, "call" | "connectedNodes"> | undefined;
  private readonly clock: { now(): number };
  private readonly answers = new Map<Address, AnswerOf<"shares"> & { readonly at: number }>();
  private askedAt = -Infinity;
  private asking: Promise<void> | undefined;

  constructor(clock: { now(): number }) {
    this.clock = clock;
  }

  /** Asks those of the nodes that are connected, unless their answers are fresh. Never throws. */
  async refresh(nodes: readonly Address[]): Promise<void> {
    const { peer, clock } = this;
    if (peer === undefined || Math.abs(clock.now() - this.askedAt) < MAX_AGE_MS) return;
    const askOne = async (node: Address): Promise<void> => {
      const answer = await peer.call(node, "shares", {}, AbortSignal.timeout(REQUEST_TIMEOUT_MS));
      this.answers.set(node, { ...answer, at: clock.now() });
    };
    const connected = peer.connectedNodes().filter((node) => nodes.includes(node));
    // The GPUs of a node that does not answer go uncounted.
    this.asking ??= Promise.allSettled(connected.map(askOne)).then(() => {
      this.askedAt = clock.now();
      this.asking = undefined;
    });
    await this.asking;
  }

  total(): Map<Address, number> {
    const total = new Map<Address, number>();
    for (const [node, { shares, at }] of this.answers)
      if (this.clock.now() > at + MEMORY_MS) this.answers.delete(node);
      else for (const { member, gpus } of shares) total.set(member, (total.get(member) ?? 0) + gpus);
    return total;
  }
}
