/** The meshes of several nodes with the replicas of one group. Relays and clusters only note what they are told. */

import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import type { TaskGroup } from "@dekuper/protocol";
import { envelopeOf, type Member, type RequestOf } from "@dekuper/protocol";
import { pino } from "pino";
import type { Address } from "viem";
import { leaseName } from "../../../src/base/lease-name.ts";
import type { ActiveLease } from "../../../src/chain/leases.ts";
import type { LeaseObservation, WorkerMeshConfig } from "../../../src/cluster/driver.ts";
import { ConnectionCache } from "../../../src/peers/mesh/connection-cache.ts";
import { MeshKeys } from "../../../src/peers/mesh/keys.ts";
import { MeshService } from "../../../src/peers/mesh/mesh.ts";
import type { RelayLease } from "../../../src/peers/mesh/relay-messages.ts";
import { otherSeatsOf } from "../../../src/peers/mesh/seats.ts";
import { LeaseJournal, type LeaseRecord } from "../../../src/storage/journal/leases.ts";
import { address, aLease, bytes32 } from "../../storage/journal/builders.ts";
import { openDatabase } from "../../storage/journal/crash.ts";
import { aGroup, aTaskSpec } from "../../task-spec.ts";

/** The daemon's default `pollInterval`. */
const ROUND_SECONDS = 5;
const signal = new AbortController().signal;
const seen = { workers: [{ rank: 0, state: "waiting", podUid: "pod" }] } as unknown as LeaseObservation;

export class Provider {
  readonly node: Address;
  readonly journal: LeaseJournal;
  readonly agents = new Map<string, WorkerMeshConfig>();
  readonly relay = new Map<string, RelayLease>();
  readonly #market: Market;
  door = "203.0.113.1:4004";
  /** A provider that is `down` refuses requests, and one that `hangs` never answers them. */
  state: "up" | "down" | "hangs" = "up";
  /** The requests that it has got, and the most that were open at once. */
  readonly requests = { all: 0, open: 0, mostOpen: 0 };
  connections!: ConnectionCache;
  mesh!: MeshService;

  constructor(t: TestContext, market: Market, node: Address) {
    this.node = node;
    this.#market = market;
    this.journal = new LeaseJournal(openDatabase(t).db, new Uint8Array(32), () => 0);
    this.restart();
  }

  /** Keeps only the journal and what the agents know. */
  restart(): void {
    const { node, journal, agents, relay } = this;
    const market = this.#market;
    relay.clear();
    this.connections = new ConnectionCache(
      () => market.now * 1_000,
      () => undefined,
    );
    this.mesh = new MeshService({
      node,
      journal,
      driver: {
        connect: async (lease, mesh) => {
          agents.set(leaseName(lease), mesh);
          return new Map();
        },
      },
      relay: { set: (name, lease) => void relay.set(name, lease), close: (name) => void relay.delete(name) },
      keys: new MeshKeys(new Uint8Array(32).fill(Number(node.slice(0, 4)))),
      connections: this.connections,
      readLease: async (_, lease) => {
        market.chainReads++;
        return market.chain.get(leaseName(lease)) ?? { kind: "unknown" };
      },
      addresses: () => [this.door],
      ask: (other, request) =>
        (market.providers.find((one) => one.node === other) ?? assert.fail()).answer(request, node),
      now: () => market.now,
      onChange: () => undefined,
      log: pino({ level: "silent" }),
    });
  }

  async answer(request: RequestOf<"link">, node: Address): ReturnType<MeshService["link"]> {
    if (this.state === "down") throw new Error("unreachable");
    if (this.state === "hangs") return new Promise(() => undefined);
    const { requests } = this;
    requests.all++;
    requests.mostOpen = Math.max(requests.mostOpen, ++requests.open);
    return this.mesh.link(request, { node, signal }).finally(() => requests.open--);
  }
}

export class Replica {
  readonly provider: Provider;
  readonly member: Member;
  readonly name: string;

  constructor(provider: Provider, member: Member) {
    this.provider = provider;
    this.member = member;
    this.name = leaseName(member);
  }

  get record(): LeaseRecord {
    return this.provider.journal.find(this.member) ?? assert.fail();
  }
  get agents(): WorkerMeshConfig | undefined {
    return this.provider.agents.get(this.name);
  }
  get relayed(): RelayLease["far"] {
    return this.provider.relay.get(this.name)?.far ?? [];
  }
  /** The seats to which its link is up. */
  get linked(): number[] {
    return this.provider.mesh
      .statusOf(this.member)
      .flatMap(({ site, isUp }) => (isUp ? site : []))
      .sort();
  }
  get isReady(): boolean {
    return this.provider.mesh.isReady(this.record, seen);
  }
  get leadCause(): string | undefined {
    return this.provider.mesh.leadCause(this.member);
  }
}

export class Market {
  readonly providers: readonly Provider[];
  readonly chain = new Map<string, ActiveLease>();
  readonly #replicas: Replica[] = [];
  now = 1_000;
  chainReads = 0;

  constructor(t: TestContext) {
    this.providers = [0x10, 0x11, 0x12].map((fill) => new Provider(t, this, address(fill)));
  }

  order(seat: number, at: number, change: { consumer?: Address; group?: TaskGroup } = {}): Replica {
    const provider = this.providers[at] ?? assert.fail();
    const { consumer = address(3), group = aGroup(seat) } = change;
    const lease = { taskId: bytes32(0x20 + this.#replicas.length), index: 0 };
    const envelope = envelopeOf(aTaskSpec({ group, workers: group.seats[seat]?.workers ?? 1 }));
    provider.journal.prepare({ ...aLease({ ...lease, consumer }), envelope });
    const endsAt = this.now + 86_400;
    const terms = { consumer, startedAt: 0, paidUntil: 0, fundedUntil: endsAt, endsAt, ratePerHour: 1n };
    this.chain.set(leaseName(lease), { kind: "hired", ...terms });
    const replica = new Replica(provider, { site: seat, node: provider.node, ...lease });
    this.#replicas.push(replica);
    return replica;
  }

  /** Tells each of these replicas about the others, as their consumer does. */
  announce(...replicas: readonly Replica[]): void {
    const members = replicas.map(({ member }) => member);
    for (const { provider, record } of replicas)
      provider.journal.recordSeats(record, otherSeatsOf(record.envelope.group ?? assert.fail(), members));
  }

  stopBilling({ name }: Replica): void {
    this.chain.set(name, { ...(this.chain.get(name) ?? assert.fail()), endsAt: this.now });
  }

  async pass(seconds: number): Promise<void> {
    for (const end = this.now + seconds; this.now < end;) {
      this.now += ROUND_SECONDS;
      for (const { provider, record, name } of this.#replicas)
        if (provider.state === "up") provider.mesh.consider(record, seen, this.chain.get(name), signal);
      await setImmediate();
      for (const replica of this.#replicas) this.#report(replica);
    }
  }

  /** A link is up if the relays at both ends have it, with matching tokens. */
  #report({ provider, name, relayed }: Replica): void {
    const accepted = this.#replicas.flatMap((other) =>
      other.provider.state === "up" ? other.relayed.map(({ own }) => own) : [],
    );
    provider.connections.note(
      name,
      relayed.map(({ site, token }) => ({
        site,
        up: accepted.includes(token),
        since: 0,
        sent: 0,
        received: 0,
      })),
    );
  }
}
