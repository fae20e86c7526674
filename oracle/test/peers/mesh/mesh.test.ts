import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { envelopeOf, type Member } from "@dekuper/protocol";
import { pino } from "pino";
import type { Address } from "viem";
import type { ActiveLease } from "../../../src/chain/leases.ts";
import type { LeaseObservation, WorkerMeshConfig } from "../../../src/cluster/driver.ts";
import { ConnectionCache } from "../../../src/peers/mesh/connection-cache.ts";
import { MeshKeys } from "../../../src/peers/mesh/keys.ts";
import { MeshService } from "../../../src/peers/mesh/mesh.ts";
import type { RelayLease } from "../../../src/peers/mesh/relay-messages.ts";
import { LeaseJournal } from "../../../src/storage/journal/leases.ts";
import { address, aLease, bytes32 } from "../../storage/journal/builders.ts";
import { openDatabase } from "../../storage/journal/crash.ts";
import { aTaskSpec } from "../../task-spec.ts";

const NOW = 1_000;
const signal = new AbortController().signal;
const taskId = bytes32(2);
const consumer = address(3);
const nodes = [address(0x10), address(0x11)] as const;
const members: readonly Member[] = nodes.map((node, site) => ({ site, node, taskId, index: site }));
const paid: ActiveLease = {
  kind: "hired",
  consumer,
  startedAt: 0,
  paidUntil: 0,
  fundedUntil: NOW + 600,
  endsAt: NOW + 600,
  ratePerHour: 1n,
};
const seen = {
  workers: [0, 1].map((rank) => ({ rank, state: "waiting", podUid: `pod-${rank}` })),
} as unknown as LeaseObservation;

/** The links of both nodes of a run. Door and cluster only note what they are told. */
function twoNodes(t: TestContext, more: { minProviders?: number } = {}) {
  const envelope = envelopeOf(aTaskSpec({ workers: 4, providers: 2, ...more }));
  const clock = { now: NOW };
  const chain = new Map<Address, ActiveLease>(nodes.map((node) => [node, paid]));
  const sides = nodes.map((node, site) => {
    const journal = new LeaseJournal(openDatabase(t).db, new Uint8Array(32), () => 0);
    journal.prepare({ ...aLease({ taskId, index: site, consumer }), envelope });
    journal.recordMembers(
      { taskId, index: site },
      site,
      members.filter((member) => member.site !== site),
    );
    const told: WorkerMeshConfig[] = [];
    const doors = new Map<string, RelayLease>();
    const connections = new ConnectionCache(
      () => clock.now * 1_000,
      () => undefined,
    );
    const links: MeshService = new MeshService({
      node,
      journal,
      driver: {
        connect: async (_, mesh) => {
          told.push(mesh);
          return new Map(mesh.ranks.map((rank) => [rank, `10.0.${site}.${rank}:29399`]));
        },
      },
      relay: { set: (name, lease) => void doors.set(name, lease), close: (name) => void doors.delete(name) },
      keys: new MeshKeys(new Uint8Array(32).fill(site)),
      connections,
      readLease: async (other) => chain.get(other) ?? { kind: "unknown" },
      addresses: () => [`203.0.113.${site}:4004`],
      ask: (other, request) =>
        sides[nodes.indexOf(other)]?.links.link(request, { node, signal }) ??
        Promise.reject(new Error("no such node")),
      now: () => clock.now,
      onChange: () => undefined,
      log: pino({ level: "silent" }),
    });
    const record = () => journal.find({ taskId, index: site }) ?? assert.fail("the lease is not there");
    const round = async (terms = paid) => {
      links.consider(record(), seen, terms, signal);
      await links.settled();
    };
    const linkUp = (up: boolean) =>
      connections.note(`${taskId}:${site}`, [{ site: 1 - site, up, since: 0, sent: 0, received: 0 }]);
    return { journal, links, told, doors, record, round, linkUp };
  });
  const [one, other] = sides;
  if (one === undefined || other === undefined) throw new Error("there are two");
  return { one, other, chain, clock };
}

describe("the workers of a run with several providers", () => {
  it("learn each other's keys, and the door how to reach them", async (t) => {
    const { one, other } = twoNodes(t);
    await one.round();
    await other.round();
    const [mesh] = one.told;
    assert.deepEqual(mesh?.ranks, [0, 1]);
    assert.deepEqual(
      mesh?.far.map(({ ranks }) => ranks),
      [[2, 3]],
    );
    assert.equal(
      mesh?.far[0]?.key,
      new MeshKeys(new Uint8Array(32).fill(1)).publicKeyOf({ taskId, index: 1 }),
    );
    const door = one.doors.get(`${taskId}:0`);
    assert.deepEqual(door?.far[0]?.door, ["203.0.113.1:4004"]);
    assert.equal(door?.far[0]?.token, other.doors.get(`${taskId}:1`)?.far[0]?.own);
  });

  it("start only when they know each other and the link is up", async (t) => {
    const { one } = twoNodes(t);
    assert.equal(one.links.isReady(one.record(), seen), false);
    await one.round();
    assert.equal(one.links.isReady(one.record(), seen), false);
    one.linkUp(true);
    await one.round();
    assert.equal(one.links.isReady(one.record(), seen), true);
    const replaced = { ...seen, workers: seen.workers.map((worker) => ({ ...worker, podUid: "new" })) };
    assert.equal(one.links.isReady(one.record(), replaced), false);
  });

  it("start again while the other provider is away, but not before new pods know the others", async (t) => {
    const { one } = twoNodes(t);
    await one.round();
    one.linkUp(false);
    one.journal.recordRestart({ taskId, index: 0 }, NOW, "worker-lost");
    assert.equal(one.links.isReady(one.record(), seen), true);
  });

  it("are not connected with a node that another consumer pays, or that is not hired any more", async (t) => {
    const { one, other, chain, clock } = twoNodes(t);
    for (const lease of [
      { ...paid, consumer: address(4) },
      { ...paid, endsAt: NOW },
    ]) {
      chain.set(nodes[0], lease);
      const request = { taskId, index: 1, from: { taskId, index: 0 } };
      const caller = { node: nodes[0], signal };
      await assert.rejects(other.links.link(request, caller), { code: "NOT_ALLOWED" });
      await other.round();
      clock.now += 60;
      await other.round();
      assert.deepEqual(other.doors.get(`${taskId}:1`)?.far, []);
    }
    const stranger = { node: address(0x12), signal };
    const request = { taskId, index: 0, from: { taskId, index: 1 } };
    await assert.rejects(one.links.link(request, stranger), { code: "NOT_ALLOWED" });
  });

  it("are cut off when the lease ends", async (t) => {
    const { one } = twoNodes(t);
    await one.round();
    assert.equal(one.doors.size, 1);
    await one.round({ ...paid, endsAt: NOW });
    assert.equal(one.doors.size, 0);
  });

  it("lose the link to a member whose clock has stopped, but not when the chain cannot be read", async (t) => {
    const { one, chain, clock } = twoNodes(t);
    const linksLater = async () => {
      clock.now += 30;
      await one.round();
      return one.doors.get(`${taskId}:0`)?.far.length;
    };
    await one.round();
    one.linkUp(true);
    chain.delete(nodes[1]);
    assert.equal(await linksLater(), 1);
    chain.set(nodes[1], { ...paid, endsAt: NOW });
    assert.equal(await linksLater(), 0);
  });

  it("count the time without a member that they need, until its link is back or it has finished", async (t) => {
    const { one, other, clock } = twoNodes(t);
    const cutOffAt = async (isUp: boolean) => {
      clock.now += 30;
      one.linkUp(isUp);
      await one.round();
      await one.round();
      return one.links.cutOffAt(one.record());
    };
    const times = [await cutOffAt(false), await cutOffAt(false), await cutOffAt(true), await cutOffAt(false)];
    assert.deepEqual(times, [NOW + 30, NOW + 30, undefined, NOW + 120]);
    const finished = { ...other.record(), result: { statement: { outcome: "Success" } } };
    t.mock.method(other.journal, "find", () => finished);
    assert.equal(await cutOffAt(false), undefined);
  });

  it("go on at the first of two providers if one is enough, and at the second once the first is stopped", async (t) => {
    const { one, other, chain, clock } = twoNodes(t, { minProviders: 1 });
    for (const side of [one, other]) await side.round();
    assert.deepEqual(
      [one.links.cutOffAt(one.record()), other.links.cutOffAt(other.record())],
      [undefined, NOW],
    );
    chain.set(nodes[0], { ...paid, endsAt: NOW });
    clock.now += 30;
    await other.round();
    await other.round();
    assert.equal(other.links.cutOffAt(other.record()), undefined);
  });

  for (const minProviders of [1, 2])
    it(`are stranded by the end of the other lease only if they need it (${minProviders} of 2)`, async (t) => {
      const { other, chain, clock } = twoNodes(t, { minProviders });
      await other.round();
      assert.equal(other.links.isStranded(other.record()), false);
      chain.set(nodes[0], { ...paid, endsAt: NOW });
      clock.now += 30;
      await other.round();
      assert.equal(other.links.isStranded(other.record()), minProviders === 2);
    });

  it("are connected with the member that replaces a lost one", async (t) => {
    const { one, clock } = twoNodes(t);
    await one.round();
    one.journal.recordMembers({ taskId, index: 0 }, 0, [
      { site: 1, node: address(0x12), taskId: bytes32(5), index: 0 },
    ]);
    await one.round();
    assert.equal(one.told.length, 1); // the new one has not answered yet
    clock.now += 60;
    await one.round();
    assert.deepEqual(one.told.at(-1)?.far, []);
  });
});
