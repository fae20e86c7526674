import { type AnswerOf, MAX_HEADER_BYTES } from "@dekuper/protocol";
import type { Address } from "viem";
import type { SignedHeartbeat } from "./signed-heartbeat.ts";

const MAX_NODES = 16_384;
/** Maximum total size of the heartbeats in one response. */
const MAX_RESPONSE_BYTES = MAX_HEADER_BYTES - 256;

/** Caches each node's latest signed heartbeat, so that new subscribers need not wait for the next one. */
export class HeartbeatCache {
  private readonly last = new Map<Address, SignedHeartbeat>();

  set(node: Address, signed: SignedHeartbeat): void {
    this.last.delete(node);
    this.last.set(node, signed);
    if (this.last.size <= MAX_NODES) return;
    const [longestSilent = node] = this.last.keys();
    this.last.delete(longestSilent);
  }

  dataOf(node: Address): Uint8Array | undefined {
    return this.last.get(node)?.data;
  }

  /** Returns these nodes' heartbeats. If they do not all fit, it drops the largest, so that no node can crowd out others. */
  answer(nodes: readonly Address[]): AnswerOf<"heartbeats"> {
    const known = nodes.flatMap((node) => this.last.get(node) ?? []);
    const heartbeats = known
      .sort((one, other) => one.data.length - other.data.length)
      .map(({ data, sequenceNumber, signature }) => ({
        data: Buffer.from(data).toString("base64"),
        sequenceNumber: sequenceNumber.toString(),
        signature: Buffer.from(signature).toString("base64"),
      }));
    while (JSON.stringify(heartbeats).length > MAX_RESPONSE_BYTES) heartbeats.pop();
    return { heartbeats };
  }
}
