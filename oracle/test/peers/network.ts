import { createHash, randomBytes } from "node:crypto";
import { join } from "node:path";
import { after, afterEach, before, beforeEach } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import {
  addressOfPublicKey,
  type Digest,
  type DirectoryNode,
  type Heartbeat,
  MIN_HEARTBEAT_GAP_MS,
  type PeerDirectory,
  PROTOCOL,
  type RunStatus,
  registryPublicKey,
} from "@dekuper/protocol";
import { type Address, getAddress, type Hex } from "viem";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import { deployment } from "../../../packages/protocol/test/builders.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { DialPolicy } from "../../src/peers/guard/policy.ts";
import type {
  IncrementPeerCounter,
  PeerCounter,
  PeerLimits,
  PeerNodeOptions,
} from "../../src/peers/options.ts";
import type { RequestHandlers, SessionHandlers } from "../../src/peers/peer.ts";
import { createPeerNode } from "../../src/peers/peer-node.ts";
import { uploadPinOf } from "../../src/storage/chunks/pins.ts";
import { createLogStore } from "../../src/storage/logs/log-store.ts";
import { openStore } from "../stores.ts";
import { until } from "../until.ts";

export { deployment };

/** A time limit that no test reaches, also on a slow machine. */
export const PATIENT_MS = 600_000;

/** Nodes and other peers that are stopped after the last test of the process, or by `stopPeersAfterUse`. */
export const started: { stop(): unknown }[] = [];
const stopAllBut = (first: number) => Promise.all(started.splice(first).map((one) => one.stop()));
after(() => stopAllBut(0));

/**
 * Stops what a test or a hook of this suite starts, when the test or the suite ends. Peers that live on keep gossiping, and take
 * processor time from all later tests. Call it before the suite's other hooks.
 */
export function stopPeersAfterUse(): void {
  const earlier = { thanSuite: 0, thanTest: 0 };
  before(() => {
    earlier.thanSuite = started.length;
  });
  beforeEach(() => {
    earlier.thanTest = started.length;
  });
  afterEach(() => stopAllBut(earlier.thanTest));
  after(() => stopAllBut(earlier.thanSuite));
}

/** The registry, as all nodes of a test see it. */
export class Registry implements PeerDirectory {
  readonly nodes = new Map<Address, DirectoryNode>();

  find(node: Address): DirectoryNode | undefined {
    return this.nodes.get(getAddress(node));
  }

  async lookUp(node: Address): Promise<DirectoryNode | undefined> {
    return this.find(node);
  }

  all(): readonly DirectoryNode[] {
    return [...this.nodes.values()];
  }

  register(key: Hex, multiaddrs: readonly string[]): DirectoryNode {
    const { publicKey, address: node } = privateKeyToAccount(key);
    const entry = { node, publicKey: registryPublicKey(publicKey), multiaddrs };
    this.nodes.set(node, entry);
    return entry;
  }
}

export const nodeOf = (key: Hex): Address => addressOfPublicKey(privateKeyToAccount(key).publicKey);

/** A lease that a node remembers. */
export interface TestLease {
  readonly taskId: Hex;
  readonly consumer: Address;
}

export type TestNode = Awaited<ReturnType<typeof startTestNode>>;

export interface TestNodeOptions
  extends Partial<Pick<PeerNodeOptions, "dialPolicy" | "webRtc" | "labAddress">> {
  /** Default: one in which it is alone. */
  readonly registry?: Registry;
  readonly key?: Hex;
  readonly limits?: Partial<PeerLimits>;
  readonly instanceId?: string;
  /** The addresses in the registry, instead of those on which the node listens. */
  readonly registeredAt?: readonly string[];
  readonly answers?: Partial<RequestHandlers>;
  readonly listen?: readonly string[];
}

/** Starts a real peer node on loopback with stores of its own, and registers it. */
export async function startTestNode(options: TestNodeOptions = {}) {
  const { registry = new Registry(), key = generatePrivateKey() } = options;
  const { instanceId = randomBytes(16).toString("hex") } = options;
  const dir = scratchFolder();
  const clock = { skewMs: 0, now: () => Date.now() + clock.skewMs };
  const blobs = await openStore(join(dir, "blobs"));
  const logs = createLogStore({ dir: join(dir, "logs"), secret: randomBytes(32) });
  const leases: TestLease[] = [];
  const customers = new Set<Address>();
  const counts: Partial<Record<PeerCounter, number>> = {};
  const count: IncrementPeerCounter = (counter, by = 1) => {
    counts[counter] = (counts[counter] ?? 0) + by;
  };
  const silent = () => undefined;
  const peer = createPeerNode({
    webRtc: options.webRtc,
    labAddress: options.labAddress,
    dialPolicy: options.dialPolicy ?? new DialPolicy({ isLocalNetwork: true }),
    operatorPrivateKey: key,
    listen: options.listen ?? ["/ip4/127.0.0.1/tcp/0", "/ip4/127.0.0.1/tcp/0/ws"],
    deployment,
    directory: registry,
    answers: { ...plainAnswers, ...options.answers } as RequestHandlers,
    sessions: {} as SessionHandlers,
    blobStore: blobs,
    logStore: logs,
    readPolicy: {
      consumerOf: ({ taskId }) => leases.find((lease) => lease.taskId === taskId)?.consumer,
      isCustomer: async (consumer) => customers.has(consumer),
      grant: async (consumer, sent, bytes) => ({ pin: uploadPinOf({ ...sent, consumer }), bytes }),
    },
    log: { debug: silent, info: silent, warn: silent },
    clock,
    count,
    dialIntervalMs: 100,
    exchangeIntervalMs: 300,
    limits: { handshakeMs: PATIENT_MS, ...options.limits },
  });
  started.push({
    stop: async () => {
      await peer.stop();
      await blobs.close();
      logs.close();
    },
  });
  await peer.start();
  registry.register(key, options.registeredAt ?? peer.multiaddrs);
  const node = nodeOf(key);
  let seq = 0;
  return {
    key,
    node,
    peer,
    blobs,
    logs,
    leases,
    /** Consumers with money in the escrow. */
    customers,
    counts,
    /** `skewMs`: milliseconds that it is ahead. */
    clock,
    beat: async (change: Partial<Heartbeat> = {}) => {
      seq = Math.max(seq + 1, Date.now());
      const heartbeat: Heartbeat = { ...aHeartbeat(node), instanceId, seq, ...change };
      await peer.publishHeartbeat(heartbeat);
      return heartbeat;
    },
  };
}

export const waiting: RunStatus = { phase: "waiting", attempt: 0, workers: ["pending"] };
/** Answers to the requests that these tests send. */
const plainAnswers: Partial<RequestHandlers> = {
  offer: async () => ({ workers: 1, ratePerHour: 1n, hasImage: false }),
  quote: async () => ({ refused: { reason: "not-prepared" } }),
};

export function aHeartbeat(node: Address): Heartbeat {
  const now = Date.now();
  return {
    version: 1,
    protocol: PROTOCOL,
    node,
    instanceId: "ab".repeat(16),
    seq: now,
    issuedAt: now,
    freeGpus: 1,
    leases: 0,
  };
}

export const taskIdOf = (index: number): Hex => `0x${index.toString(16).padStart(64, "0")}`;

/** Bytes and their name. The stores do not care whether they are sealed. */
export interface TestPart {
  readonly name: Digest;
  readonly bytes: Uint8Array;
}

export function aPart(content: string | Uint8Array): TestPart {
  const bytes = Buffer.from(content);
  return { name: `0x${createHash("sha256").update(bytes).digest("hex")}`, bytes };
}

/** Waits for what the network brings about by itself. Never asserts how fast. */
export const eventually = (what: string, holds: () => boolean | Promise<boolean>) => until(holds, what);

/** Lets these nodes send heartbeats, as often as others accept them, until something holds. */
export const beatUntil = (
  what: string,
  nodes: readonly TestNode[],
  holds: () => boolean,
  change: Partial<Heartbeat> = {},
) =>
  eventually(what, async () => {
    await Promise.all(nodes.map((node) => node.beat(change)));
    await sleep(MIN_HEARTBEAT_GAP_MS + 50);
    return holds();
  });
