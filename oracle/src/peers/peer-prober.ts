import { type AnswerOf, isDekuperError, MAX_WITNESSES, type RequestOf } from "@dekuper/protocol";
import type { Address } from "viem";
import type { Caller } from "./peer.ts";
import type { PeerNode } from "./peer-node.ts";

/** A node counts as alive for this long after a heartbeat. */
const HEARTBEAT_VALIDITY_MS = 10_000;
const PING_TIMEOUT_MS = 5_000;
/** A node that has announced a restart is not reported as down for this long. */
const RESTART_GRACE_MS = 300_000;
const RESTART_NOTICE_TIMEOUT_MS = 1_000;

type ProbeTransport = Pick<PeerNode, "call" | "connectedNodes" | "lastHeardAt">;

/**
 * Probes another node on a consumer's behalf, like the indirect probes of the SWIM protocol. On its own, a client cannot
 * tell a failed node from a fault in its own connection.
 */
export class PeerProber {
  private readonly peer: () => ProbeTransport;
  private readonly restartsAt = new Map<Address, number>();

  constructor(peer: () => ProbeTransport) {
    this.peer = peer;
  }

  /** Returns the peers that clients can ask to probe this node. */
  own(): Address[] {
    return this.peer().connectedNodes().toSorted().slice(0, MAX_WITNESSES);
  }

  /** Tells the peers that probe this node that it is stopping on purpose, such as for an upgrade. */
  async announceRestart(): Promise<void> {
    const signal = AbortSignal.timeout(RESTART_NOTICE_TIMEOUT_MS);
    await Promise.allSettled(
      this.own().map((node) => this.peer().call(node, "ping", { isRestarting: true }, signal)),
    );
  }

  async ping({ isRestarting }: RequestOf<"ping">, { node }: Caller): Promise<AnswerOf<"ping">> {
    for (const [other, at] of this.restartsAt)
      if (Date.now() > at + RESTART_GRACE_MS) this.restartsAt.delete(other);
    if (isRestarting === true && node !== undefined) this.restartsAt.set(node, Date.now());
    return {};
  }

  async probe({ node }: RequestOf<"probe">): Promise<AnswerOf<"probe">> {
    const isSilent = await this.peer()
      .call(node, "ping", {}, AbortSignal.timeout(PING_TIMEOUT_MS))
      .then(
        () => false,
        // A refusal shows that the node is alive, and so does another protocol number.
        (error: unknown) =>
          !isDekuperError(error) || (error.details.from !== "node" && error.code !== "VERSION_UNSUPPORTED"),
      );
    const isRecent = (at: number | undefined, ms: number): boolean =>
      at !== undefined && Date.now() < at + ms;
    const isHeard = isRecent(this.peer().lastHeardAt(node), HEARTBEAT_VALIDITY_MS);
    return { isGone: isSilent && !isHeard && !isRecent(this.restartsAt.get(node), RESTART_GRACE_MS) };
  }
}
