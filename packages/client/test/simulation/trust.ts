/**
 * The endorsement registry, the user's blocks, and the invariant that a node outside the policy is not even asked for a price.
 * The invariant shares no code with the SDK's policy, and sees each request after the SDK's gate has let it pass.
 */

import { DekuperError } from "@dekuper/protocol";
import type { Address } from "viem";
import { type ReadEndorsements, TrustSource } from "../../src/chain/trust-source.ts";
import { editUserTrust } from "../../src/model/user-trust.ts";
import { address } from "../builders.ts";
import type { Chain } from "./chain.ts";
import { TRUST_EVENTS, type TrustEvent } from "./events.ts";
import type { Machine } from "./machine.ts";
import { readChain } from "./market.ts";
import type { PodObserver } from "./pod.ts";
import type { Program } from "./program.ts";
import { Provider } from "./provider.ts";
import type { World } from "./world.ts";

/** `anyone`: the market has an endorser, but each run admits strangers. `none`: there is no policy, and the user accepts strangers. */
export type PolicyKind = "endorsed" | "anyone" | "none";

/** A process that needs endorsements reads them again within this time. */
const RETRY_SECONDS = 15;
const ENDORSER = address(99);
const STRANGER_RATE = 1_800_000n;
/** What a user needs to watch and leave a node that already has a lease, and to rescue its files. */
const LEAVING = [
  "status",
  "spec",
  "note",
  "jobs",
  "logs",
  "get",
  "parts",
  "saving",
  "kept",
  "pause",
  "stop",
  "dial",
];
/** How long a change on the chain may go unnoticed, in milliseconds. A key gets only the time of the RPC's answer. */
const RPC_LATENCY_MS = 300;
const CACHE_MS: Readonly<Record<string, number>> = {
  ...{ prepare: 5_000, put: 5_000, copy: 5_000, quote: 5_000 },
  probe: 60_000,
  // A waiting run repeats its last search's requests for five minutes without reading the chain. The search takes time too.
  offer: 330_000,
};

/** One process's policy, and the check of each request that it sends. */
export interface ClientTrust {
  readonly source: TrustSource;
  onRequest(provider: Provider, channel: string): void;
}

export class Trust {
  readonly kind: PolicyKind;
  /** The cheapest provider. All others are endorsed. */
  readonly stranger: Provider;
  /** The node that the user names for a controller, which needs no endorsement. */
  named: Provider | undefined;
  /** A machine with only the key cannot know a run's `only` or `trust`, so it may extend a lease at any node that it has not blocked. */
  away: Machine | undefined;
  /** Called when the user has blocked a node, or lifted its block. */
  onEdit: () => void = () => undefined;
  /** Whether all endorsed providers have been blocked or revoked at the same time. */
  hasExcludedAll = false;
  readonly #world: World;
  readonly #chain: Chain;
  readonly #home: Machine;
  readonly #endorsed: readonly Address[];
  /** In Unix milliseconds, like `#unreadableAt`. */
  readonly #revokedAt = new Map<Address, number>();
  #unreadableAt: number | undefined;

  constructor(
    around: { readonly world: World; readonly chain: Chain; readonly observer: PodObserver },
    endorsed: readonly Provider[],
    home: Machine,
    kind: PolicyKind = "endorsed",
  ) {
    [this.#world, this.#chain, this.#home, this.kind] = [around.world, around.chain, home, kind];
    if (kind === "none") home.trust = { ...home.trust, acceptsStrangers: true };
    this.#endorsed = endorsed.map((provider) => provider.address);
    this.stranger = new Provider(around, endorsed.length + 1, STRANGER_RATE);
  }

  /** Returns a function that ends the event. */
  begin(event: TrustEvent, { address: node }: Provider): () => void {
    const now = this.#world.clock.now();
    switch (event) {
      case "revocation":
        if (!this.#revokedAt.has(node)) this.#revokedAt.set(node, now);
        return () => this.#revokedAt.delete(node);
      case "block":
        this.#edit("block", node);
        return () => this.#edit("remove", node);
      case "registry outage":
        this.#unreadableAt ??= now;
        return () => {
          this.#unreadableAt = undefined;
        };
    }
  }

  /** Lets an event last for a random time. */
  happen(event: TrustEvent, provider: Provider): void {
    const world = this.#world;
    const seconds = world.random.between(5, event === "registry outage" ? 120 : 300);
    world.note(`a ${event} hits ${event === "registry outage" ? "all" : provider.name} for ${seconds} s`);
    world.clock.after(seconds * 1_000, this.begin(event, provider));
    const isExcluded = (node: Address) =>
      this.#revokedAt.has(node) || this.#home.trust.blocked.includes(node);
    this.hasExcludedAll ||= this.#endorsed.every(isExcluded);
  }

  /** `blocks` returns the blocks that bind this process. */
  clientOf(program: Program, machine: Machine, blocks = () => machine.trust.blocked): ClientTrust {
    const source = new TrustSource({
      network: this.kind === "none" ? {} : { endorsers: [{ address: ENDORSER }] },
      userTrust: () => machine.trust,
      endorsements: (_, nodes) =>
        readChain(program, this.#chain, () => {
          if (this.#unreadableAt !== undefined)
            program.delayedUntil = Math.max(program.delayedUntil, this.#world.now + RETRY_SECONDS);
          return this.#read(nodes);
        }),
      clock: this.#world.clock,
    });
    const allowed = machine === this.away ? [...LEAVING, "extend"] : LEAVING;
    const onRequest = (provider: Provider, channel: string): void => {
      if (!program.isAlive) return;
      const why = blocks().includes(provider.address) ? "blocked" : this.#whyUnendorsed(provider, channel);
      if (why === undefined) this.#onAdmitted(provider, channel);
      else if (allowed.includes(channel) && provider.pods.size > 0)
        this.#world.reached.add(`${channel} at a node that is ${why}`);
      else
        this.#world.fail(
          "a node outside the policy is not even asked for a price",
          `Process ${program.pid} sends ${channel} to ${provider.name}, which is ${why}.`,
        );
    };
    return { source, onRequest };
  }

  #whyUnendorsed(provider: Provider, channel: string): string | undefined {
    if (this.kind !== "endorsed" || provider === this.named) return undefined;
    if (provider === this.stranger) return "a stranger";
    const noticedUntil = this.#world.clock.now() - RPC_LATENCY_MS - (CACHE_MS[channel] ?? 0);
    if ((this.#revokedAt.get(provider.address) ?? Infinity) < noticedUntil) return "revoked";
    return (this.#unreadableAt ?? Infinity) < noticedUntil ? "unverified" : undefined;
  }

  #onAdmitted(provider: Provider, channel: string): void {
    const world = this.#world;
    if (channel === "start" && provider === this.stranger)
      world.reached.add(`key for a stranger, with the policy ${this.kind}`);
    // Chance alone rarely hits the seconds between an order and its key.
    if (channel === "quote" && provider !== this.named && world.isUnlucky(0.06))
      world.clock.after(world.random.between(1, 1_000), () =>
        this.happen(world.random.weighted(TRUST_EVENTS), provider),
      );
  }

  #read(nodes = this.#endorsed): Awaited<ReturnType<ReadEndorsements>> {
    if (this.#unreadableAt !== undefined)
      throw new DekuperError("RPC_UNAVAILABLE", "The RPC refuses to call the registry.");
    return nodes
      .filter((node) => this.#endorsed.includes(node))
      .map((subject) => ({
        endorser: ENDORSER,
        subject,
        status: this.#revokedAt.has(subject) ? "revoked" : "active",
      }));
  }

  #edit(kind: "block" | "remove", node: Address): void {
    this.#home.trust = editUserTrust(this.#home.trust, { kind, address: node }, {});
    this.onEdit();
  }
}
