import {
  DekuperError,
  type Deployment,
  HEARTBEAT_INTERVAL_MS,
  isDekuperError,
  nodeRegistryAbi,
  registryPublicKey,
} from "@dekuper/protocol";
import { type Address, isAddressEqual, zeroAddress } from "viem";
import type { PrivateKeyAccount } from "viem/accounts";
import type { Clock } from "../chain/clock.ts";
import type { ChainReader } from "../chain/reader.ts";
import type { TransactionQueue } from "../chain/transactions.ts";
import type { PeerNode } from "../peer/peer-node.ts";
import { errorFields, type OracleLog } from "../service/log.ts";
import type { Capacity } from "./capacity.ts";
import { type OfferSettings, offerOf } from "./offer.ts";

export interface PresenceDeps {
  readonly deployment: Deployment;
  /** The revision of the contracts. Default: 1. */
  readonly revision?: number;
  readonly account: Pick<PrivateKeyAccount, "address" | "publicKey">;
  readonly reader: Pick<ChainReader, "read" | "now">;
  readonly queue: Pick<TransactionQueue, "submit">;
  readonly peer: Pick<PeerNode, "multiaddrs" | "publishHeartbeat">;
  readonly capacity: Pick<Capacity, "read" | "load">;
  readonly settings: Omit<OfferSettings, "links"> & { readonly owner: Address };
  /** Returns undefined if the node cannot connect its workers to other providers. */
  readonly links: () => OfferSettings["links"];
  /** Random id of the state folder, which distinguishes two daemons with the same key. */
  readonly instanceId: string;
  /** False once another daemon was seen under this key. */
  readonly maySign: () => boolean;
  /** Called with what the node was paid so far, token base units. */
  readonly onPaid?: (paid: bigint) => void;
  /** Called after the owner has retired the node, so that nobody can hire it. */
  readonly onRetired?: () => void;
  readonly clock: Clock;
  readonly log: OracleLog;
}

/** Maximum time between announcements, in seconds. Clients ignore nodes that were silent for two days. */
const ANNOUNCE_SECONDS = 20 * 3_600;
/** Shortest time between two announcements of a new offer, seconds: each costs gas. */
const CHANGE_SECONDS = 3_600;
const CHECK_MS = 10 * 60_000;
const RETRY_MS = 10_000;
/** How old the cluster's numbers in heartbeats may be, milliseconds. */
const LOAD_MS = 60_000;

/** Shows that this node is alive: once a day on the chain, and every two seconds to its peers. */
export class Presence {
  private readonly deps: PresenceDeps;

  constructor(deps: PresenceDeps) {
    this.deps = deps;
  }

  /**
   * Registers the node at its first start, and later announces changes. Waits for RPC, cluster and gas.
   * Throws `CONFIG_INVALID` for an invalid offer, or if the configured owner has never owned the node.
   */
  async start(signal: AbortSignal): Promise<void> {
    for (;;) {
      try {
        return await this.announce(0, signal);
      } catch (error) {
        if (signal.aborted || !isDekuperError(error) || !error.retryable) throw error;
        this.deps.log.warn({ error: errorFields(error) }, "not-registered-yet");
      }
      await this.deps.clock.sleep(RETRY_MS, signal);
      signal.throwIfAborted();
    }
  }

  /** Announces and sends heartbeats until `signal` fires. */
  async run(signal: AbortSignal): Promise<void> {
    await Promise.all([this.keepAnnounced(signal), this.beat(signal)]);
  }

  private async keepAnnounced(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.deps;
    while (!signal.aborted) {
      await clock.sleep(CHECK_MS, signal);
      if (signal.aborted) return;
      await this.announce(CHANGE_SECONDS, signal).catch((error: unknown) => {
        if (!signal.aborted) log.warn({ error: errorFields(error) }, "not-announced");
      });
    }
  }

  /** `changeSeconds`: minimum age of the last announcement before a changed offer is announced. */
  private async announce(changeSeconds: number, signal: AbortSignal): Promise<void> {
    const { account, queue, reader, peer, capacity, settings, log } = this.deps;
    const node = await this.readNode();
    const offer = offerOf(
      { ...settings, links: this.deps.links() },
      await capacity.read(signal, LOAD_MS),
      peer.multiaddrs,
    );
    if (node === undefined) {
      const publicKey = registryPublicKey(account.publicKey);
      await queue.submit({ name: "register", args: [publicKey, settings.owner, offer] }, signal);
      log.info({ node: account.address, owner: settings.owner }, "node-registered");
      return;
    }
    if (!isAddressEqual(node.owner, settings.owner)) await this.requireSuccession(node.owner);
    this.deps.onPaid?.(node.paid);
    if (node.isRetired) {
      this.deps.onRetired?.();
      return log.warn({ node: account.address }, "node-retired");
    }
    const age = reader.now() - node.seenAt;
    const isNew = node.offer !== offer;
    if (age < (isNew ? changeSeconds : ANNOUNCE_SECONDS)) return;
    await queue.submit({ name: "announce", args: [isNew ? offer : "0x"] }, signal);
    log.info({ node: account.address, isNew }, "node-announced");
  }

  /** Lets the node go on if the configured owner has handed it over, so that its leases lose nothing. */
  private async requireSuccession(owner: Address): Promise<void> {
    const { reader, deployment, revision = 1, account, settings, log } = this.deps;
    const registry = { address: deployment.nodeRegistry, abi: nodeRegistryAbi } as const;
    const call = { ...registry, functionName: "hasOwned", args: [account.address, settings.owner] } as const;
    if (revision > 1 && (await reader.read((client) => client.readContract(call))))
      return log.warn({ owner, hint: "Set owner to this address." }, "owner-changed");
    throw new DekuperError(
      "CONFIG_INVALID",
      `owner: got ${settings.owner}, but the node was registered for ${owner}.`,
      { details: { key: "owner" }, hint: "Correct the owner, or start a new node with a new key." },
    );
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
      // The time in milliseconds keeps increasing after restarts, so no number is used twice.
      seq = Math.max(seq + 1, clock.now());
      const issuedAt = clock.now();
      try {
        if (maySign()) {
          await capacity.read(signal, LOAD_MS).catch(() => undefined); // use the last figures
          const { address: node } = account;
          await peer.publishHeartbeat({ version: 1, node, instanceId, seq, issuedAt, ...capacity.load() });
        }
      } catch (error) {
        log.debug({ error: errorFields(error) }, "heartbeat-not-sent"); // the next one is two seconds away
      }
      await clock.sleep(HEARTBEAT_INTERVAL_MS, signal);
    }
  }
}
