/**
 * Keeps the node visible on the market. It registers the node on the chain, and announces it again when its offer changes
 * and at least once a day. Announcements cost gas, so offer changes are rate-limited, and the current load is sent to
 * peers in heartbeats instead.
 */

import type { NodeHealth } from "@dekuper/protocol";
import {
  DekuperError,
  type Deployment,
  decodeNodeOffer,
  HEARTBEAT_INTERVAL_MS,
  isDekuperError,
  nodeRegistryAbi,
  PROTOCOL,
  registryPublicKey,
} from "@dekuper/protocol";
import { type Address, type Hex, isAddressEqual, zeroAddress } from "viem";
import type { PrivateKeyAccount } from "viem/accounts";
import type { Clock } from "../base/clock.ts";
import { errorFields, type OracleLog } from "../base/log.ts";
import type { ChainReader } from "../chain/reader.ts";
import type { TransactionQueue } from "../chain/transactions.ts";
import type { PeerNode } from "../peers/peer-node.ts";
import type { Capacity } from "./capacity.ts";
import { buildEncodedOffer, type OfferSettings } from "./offer.ts";

export interface NodeAnnouncerDeps {
  readonly deployment: Deployment;
  /** The revision of the contracts. Default: 1. */
  readonly revision?: number;
  readonly account: Pick<PrivateKeyAccount, "address" | "publicKey">;
  readonly reader: Pick<ChainReader, "read" | "now">;
  readonly queue: Pick<TransactionQueue, "submit">;
  readonly peer: Pick<PeerNode, "multiaddrs" | "publishHeartbeat">;
  readonly capacity: Pick<Capacity, "read" | "load">;
  readonly health: () => NodeHealth;
  /** Returns false while the node takes no orders, as during a drain. Its idle GPUs are then not free. */
  readonly isSelling?: () => boolean;
  /** Called before each heartbeat with whether any machine is for sale. */
  readonly onMachines?: (hasMachines: boolean) => void;
  readonly settings: () => Omit<OfferSettings, "links" | "revision"> & { readonly owner: Address };
  /** Resolves when it is known what the cluster can offer. */
  readonly tested?: Promise<void> | undefined;
  /** Returns a number that changes whenever the node receives a payment. */
  readonly payments?: () => number;
  /** How often to check whether the offer has changed, in milliseconds. Default: 10,000. */
  readonly lookMs?: number;
  /** Returns the node's connectivity for multi-provider runs, or undefined if it cannot take part in them. */
  readonly links: () => OfferSettings["links"];
  /** Random id of the state folder, which distinguishes two daemons with the same key. */
  readonly instanceId: string;
  /** Returns false once a second daemon with the same key has been detected. */
  readonly maySign: () => boolean;
  /** Called with the node's total earnings, in token base units. */
  readonly onPaid?: (paid: bigint) => void;
  /** Called once the node is registered on the chain. */
  readonly onRegistered?: () => void;
  /** Called with the offer that was already on the chain when the daemon started. */
  readonly onFormerOffer?: (offer: Hex) => void;
  /** Called when the owner has retired the node, after which nobody can order from it. */
  readonly onRetired?: () => void;
  readonly clock: Clock;
  readonly log: OracleLog;
}

/** Maximum time between announcements, in seconds. Clients ignore nodes that were silent for two days. */
const ANNOUNCE_INTERVAL_SECONDS = 20 * 3_600;
/** Offer changes are rate-limited, because each costs gas and a faulty machine may keep joining and leaving. */
const MAX_OFFER_CHANGES_PER_HOUR = 6;
const HOUR_MS = 3_600_000;
/** Interval between two reads of the node's registration while nothing changes, in milliseconds. */
const REGISTRATION_CHECK_INTERVAL_MS = 10 * 60_000;
const RETRY_INTERVAL_MS = 10_000;
/** Maximum age of the capacity data in heartbeats and offers. */
const MAX_CAPACITY_AGE_MS = 20_000;

/** Publishes the node's on-chain announcements and its heartbeats. */
export class NodeAnnouncer {
  private readonly deps: NodeAnnouncerDeps;
  /** The offer on the chain, when it was read, and the number of payments at that time. */
  private known:
    | { readonly offer: Hex; readonly at: number; readonly payments: number | undefined }
    | undefined;
  /** The times of the offer's changes within the last hour. */
  private changes: number[] = [];

  constructor(deps: NodeAnnouncerDeps) {
    this.deps = deps;
  }

  /**
   * Registers the node on its first start, and announces any changes on later starts. Retries until the RPC, the cluster
   * and gas are available. Throws `CONFIG_INVALID` for an invalid offer, or if the configured owner has never owned the
   * node.
   */
  async start(signal: AbortSignal): Promise<void> {
    for (;;) {
      try {
        return await this.announce(signal);
      } catch (error) {
        if (signal.aborted || !isDekuperError(error) || !error.retryable) throw error;
        this.deps.log.warn({ error: errorFields(error) }, "not-registered-yet");
      }
      await this.deps.clock.sleep(RETRY_INTERVAL_MS, signal);
      signal.throwIfAborted();
    }
  }

  /** Announces and sends heartbeats until `signal` fires. */
  async run(signal: AbortSignal): Promise<void> {
    await Promise.all([this.keepAnnounced(signal), this.beat(signal)]);
  }

  private async keepAnnounced(signal: AbortSignal): Promise<void> {
    const { clock, log, lookMs = RETRY_INTERVAL_MS } = this.deps;
    for (let waitMs = lookMs; ;) {
      await clock.sleep(waitMs, signal);
      if (signal.aborted) return;
      try {
        if (await this.isDue(signal)) await this.announce(signal);
        waitMs = lookMs;
      } catch (error) {
        if (!signal.aborted) log.warn({ error: errorFields(error) }, "not-announced");
        waitMs = Math.min(2 * waitMs, 6 * lookMs);
      }
    }
  }

  /** Tells whether to reread the registration: after a payment, after an offer change, or when the last read is stale. */
  private async isDue(signal: AbortSignal): Promise<boolean> {
    const { clock, payments } = this.deps;
    const { known } = this;
    if (
      known === undefined ||
      known.payments !== payments?.() ||
      clock.now() >= known.at + REGISTRATION_CHECK_INTERVAL_MS
    )
      return true;
    return this.mayChange() && (await this.offer(signal)) !== known.offer;
  }

  /** The owner's change of the shared folders is never held back, because clients learn of them only from the offer. */
  private mayChange(): boolean {
    const announced = (this.known && decodeNodeOffer(this.known.offer)?.sharedFolders) ?? [];
    if (announced.join() !== (this.deps.settings().sharedFolders ?? []).join()) return true;
    this.changes = this.changes.filter((at) => at > this.deps.clock.now() - HOUR_MS);
    return this.changes.length < MAX_OFFER_CHANGES_PER_HOUR;
  }

  private async offer(signal: AbortSignal): Promise<Hex> {
    const { settings, links, revision = 1, capacity, peer } = this.deps;
    return buildEncodedOffer(
      { ...settings(), links: links(), revision },
      await capacity.read(signal, MAX_CAPACITY_AGE_MS),
      peer.multiaddrs,
    );
  }

  private async announce(signal: AbortSignal): Promise<void> {
    const { account, queue, reader, clock, log } = this.deps;
    const { owner } = this.deps.settings();
    const read = { at: clock.now(), payments: this.deps.payments?.() };
    const node = await this.readNode();
    if (node !== undefined) this.deps.onRegistered?.();
    await this.deps.tested;
    if (node !== undefined && this.known === undefined) this.deps.onFormerOffer?.(node.offer);
    const offer = await this.offer(signal);
    if (node === undefined) {
      await queue.submit(
        { name: "register", args: [registryPublicKey(account.publicKey), owner, offer] },
        signal,
      );
      this.known = { ...read, offer };
      this.deps.onRegistered?.();
      return log.info({ node: account.address, owner }, "node-registered");
    }
    if (!isAddressEqual(node.owner, owner)) {
      await requireFormerOwner(this.deps, account.address, { given: owner, owner: node.owner });
      log.warn({ owner: node.owner, hint: "Set owner to this address." }, "owner-changed");
    }
    this.deps.onPaid?.(node.paid);
    this.known = { ...read, offer: node.isRetired ? offer : node.offer };
    if (node.isRetired) {
      this.deps.onRetired?.();
      return log.warn({ node: account.address }, "node-retired");
    }
    const isNew = node.offer !== offer && this.mayChange();
    if (!isNew && reader.now() - node.seenAt < ANNOUNCE_INTERVAL_SECONDS) return;
    await queue.submit({ name: "announce", args: [isNew ? offer : "0x"] }, signal);
    if (isNew) this.changes.push(clock.now());
    if (isNew) this.known = { ...read, offer };
    log.info({ node: account.address, isNew }, "node-announced");
  }

  private async readNode() {
    const { reader, deployment, account } = this.deps;
    const [node] = await reader.read((client) =>
      client.readContract({
        address: deployment.nodeRegistry,
        abi: nodeRegistryAbi,
        functionName: "read",
        args: [[account.address]],
      }),
    );
    return node === undefined || node.owner === zeroAddress ? undefined : node;
  }

  private async beat(signal: AbortSignal): Promise<void> {
    const { peer, capacity, clock, log, account, instanceId, maySign } = this.deps;
    let seq = 0;
    while (!signal.aborted) {
      // Basing the sequence number on the clock keeps it increasing across restarts.
      seq = Math.max(seq + 1, clock.now());
      const issuedAt = clock.now();
      try {
        if (maySign()) {
          // If the cluster does not answer, the last known capacity is sent.
          const cluster = await capacity.read(signal, MAX_CAPACITY_AGE_MS).catch(() => undefined);
          if (cluster !== undefined) this.deps.onMachines?.(cluster.machines.length > 0);
          const { address: node } = account;
          const state = { ...capacity.load(), health: this.deps.health() };
          if (this.deps.isSelling?.() === false) state.freeGpus = 0;
          await peer.publishHeartbeat({
            version: 1,
            protocol: PROTOCOL,
            node,
            instanceId,
            seq,
            issuedAt,
            ...state,
          });
        }
      } catch (error) {
        log.debug({ error: errorFields(error) }, "heartbeat-not-sent"); // The next heartbeat is due in two seconds.
      }
      await clock.sleep(HEARTBEAT_INTERVAL_MS, signal);
    }
  }
}

/**
 * Throws `CONFIG_INVALID` unless the `given` owner once owned the node. This lets a node keep serving its leases after an
 * ownership transfer.
 */
export async function requireFormerOwner(
  { reader, deployment, revision = 1 }: Pick<NodeAnnouncerDeps, "reader" | "deployment" | "revision">,
  node: Address,
  { given, owner }: { readonly given: Address; readonly owner: Address },
): Promise<void> {
  const registry = { address: deployment.nodeRegistry, abi: nodeRegistryAbi } as const;
  const call = { ...registry, functionName: "hasOwned", args: [node, given] } as const;
  if (revision > 1 && (await reader.read((client) => client.readContract(call)))) return;
  throw new DekuperError("CONFIG_INVALID", `owner: got ${given}, but the node was registered for ${owner}.`, {
    details: { key: "owner" },
    hint: "Correct the owner, or start a new node with a new key.",
  });
}
