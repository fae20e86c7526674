import { createPrivateKey, sign } from "node:crypto";
import { setImmediate, setTimeout as sleep } from "node:timers/promises";
import { encodeHeartbeat, HEARTBEAT_INTERVAL_MS, heartbeatIntervalMs, PROTOCOL } from "@dekuper/protocol";
import { privateKeyFromRaw } from "@libp2p/crypto/keys";
import { hexToBytes, numberToBytes } from "viem";
import type { RegisteredNode } from "../../../bench/registered-nodes.ts";
import { CURVE_ORDER, ecdsaSValueOf } from "../../src/peers/gossip/native-signatures.ts";
import { HeartbeatThrottle } from "../../src/peers/gossip/pace.ts";
import { MAX_FORWARD_DELAY_MS } from "../../src/peers/gossip/router.ts";
import { gossipMessageOf } from "./gossip-message.ts";
import { Neighbour } from "./neighbour.ts";

/** Mean time between two changes of a node's free GPUs, in minutes. */
export const NEWS_MINUTES = 5;
const INSTANCE_ID = "02".repeat(16);

/** Returns the other signature that the mathematics allows for the same message, in DER. */
export function mirrored(der: Uint8Array): Uint8Array {
  const digits = numberToBytes(CURVE_ORDER - ecdsaSValueOf(der));
  const s = (digits[0] ?? 0) < 0x80 ? digits : [0, ...digits];
  const body = [...der.subarray(2, 4 + (der[3] ?? 0)), 2, s.length, ...s];
  return Uint8Array.of(0x30, body.length, ...body);
}

function signerOf({ key: secret, account }: RegisteredNode) {
  const key = privateKeyFromRaw(hexToBytes(secret));
  // libp2p signs in JavaScript, which is too slow for 500 heartbeats a second. The DER is that of RFC 5915.
  const der = Buffer.from(`302e0201010420${secret.slice(2)}a00706052b8104000a`, "hex");
  const native = createPrivateKey({ key: der, format: "der", type: "sec1" });
  key.sign = (data) => {
    const signature = sign("sha256", data.subarray(), native);
    return ecdsaSValueOf(signature) > CURVE_ORDER / 2n ? mirrored(signature) : signature;
  };
  const state = { version: 1 as const, protocol: PROTOCOL, node: account.address, freeGpus: 8, leases: 0 };
  return {
    key,
    state,
    pace: new HeartbeatThrottle(),
    phase: Math.random(),
  };
}
type Signer = ReturnType<typeof signerOf>;

/** The rest of a market, as one daemon hears it: registered nodes that sign heartbeats by the daemon's own rules. */
export class Signers implements AsyncDisposable {
  /** Heartbeats so far, without their copies. */
  sent = 0;
  readonly #signers: readonly Signer[];
  readonly #topic: string;
  readonly #neighbours: Neighbour[] = [];
  #isStopped = false;
  #running: Promise<void> | undefined;

  constructor(nodes: readonly RegisteredNode[], topic: string) {
    this.#signers = nodes.map(signerOf);
    this.#topic = topic;
  }

  /** Connects some of them to the daemon's multiaddr. */
  async connect(daemon: string, neighbours: number): Promise<void> {
    for (const { key } of this.#signers.slice(0, neighbours))
      this.#neighbours.push(await Neighbour.connect(key, daemon, [this.#topic]));
  }

  start(): void {
    this.#running ??= this.#run();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    await Promise.all(this.#neighbours.map((neighbour) => neighbour[Symbol.asyncDispose]()));
  }

  /** Gives each a turn every two seconds, from a random time of its first interval on. */
  async #run(): Promise<void> {
    const { length } = this.#signers;
    const began = performance.now();
    for (let at = 0; !this.#isStopped;)
      for (const signer of this.#signers) {
        at += HEARTBEAT_INTERVAL_MS / length;
        const aheadMs = began + at - performance.now();
        await (aheadMs > 0 ? sleep(aheadMs) : setImmediate());
        if (at >= signer.phase * heartbeatIntervalMs(length + 1)) await this.#beat(signer);
      }
  }

  async #beat(signer: Signer): Promise<void> {
    const { state, pace } = signer;
    if (Math.random() < HEARTBEAT_INTERVAL_MS / (NEWS_MINUTES * 60_000)) state.freeGpus = 8 - state.freeGpus;
    const heartbeat = { ...state, instanceId: INSTANCE_ID, seq: Date.now(), issuedAt: Date.now() };
    const due = pace.next(heartbeat, this.#signers.length + 1);
    if (due !== undefined) await this.#send(signer, encodeHeartbeat(due));
  }

  /** Every neighbour in the daemon's mesh brings a copy. */
  async #send({ key }: Signer, data: Uint8Array): Promise<void> {
    const topic = this.#topic;
    const messages = [await gossipMessageOf(key, topic, data)];
    this.sent++;
    for (const neighbour of this.#neighbours)
      if (neighbour.meshes.has(topic))
        setTimeout(() => neighbour.send({ messages }), Math.random() * MAX_FORWARD_DELAY_MS);
  }
}
