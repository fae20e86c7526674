import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { LEAD_TIMEOUT_SECONDS, MAX_SEATS } from "@dekuper/protocol";
import { DEFAULT_PEER_LIMITS } from "../../../src/peers/options.ts";
import { address, aResult, aRun, bytes32 } from "../../storage/journal/builders.ts";
import { aGroup } from "../../task-spec.ts";
import { Market, type Replica } from "./group.ts";

/** A lead and one of two replicas, which have been linked for a while. */
async function aRunningGroup(t: TestContext, replicaAt = 1) {
  const market = new Market(t);
  const [lead, replica] = [market.order(0, 0), market.order(1, replicaAt)];
  market.announce(lead, replica);
  await market.pass(20);
  for (const { provider, member } of [lead, replica]) provider.journal.mark(member, "started");
  return { market, lead, replica };
}

const exit = ({ provider, member }: Replica, exitCode = 0) =>
  provider.journal.recordRun(member, { ...aRun, exitCode });

describe("the replicas of a group", () => {
  it("are linked at their seats' ranks, at two providers or at one", async (t) => {
    for (const at of [1, 0]) {
      const { lead, replica } = await aRunningGroup(t, at);
      assert.deepEqual([lead.linked, replica.linked], [[1], [0]]);
      assert.partialDeepStrictEqual(lead.agents, { ranks: [0, 1], workers: 4, far: [{ ranks: [2] }] });
      assert.partialDeepStrictEqual(replica.agents, { ranks: [2], workers: 4, far: [{ ranks: [0, 1] }] });
      assert.equal(replica.relayed[0]?.isLocal ?? false, at === 0);
    }
  });

  it("start without waiting for a vacant seat, or for a provider that does not answer", async (t) => {
    const market = new Market(t);
    const [lead, silent, other] = [market.order(0, 0), market.order(1, 1), market.order(2, 2)];
    assert.equal(lead.isReady, false, "its agents do not know the names yet");
    silent.provider.state = "hangs";
    await market.pass(5);
    assert.equal(lead.isReady, true);
    market.announce(lead, silent, other);
    await market.pass(15);
    assert.deepEqual([lead.isReady, lead.linked, other.linked], [true, [2], [0]]);
  });

  it("take in a late replica and a replacement, and keep their other links as they are", async (t) => {
    const { market, lead, replica } = await aRunningGroup(t);
    const [before] = lead.relayed;
    const late = market.order(2, 2);
    market.announce(lead, replica, late);
    await market.pass(15);
    const keyOfLate = lead.agents?.far[1]?.key;
    const successor = market.order(2, 1);
    market.announce(lead, replica, successor);
    await market.pass(15);
    assert.deepEqual([lead.linked, successor.linked, late.linked], [[1, 2], [0, 1], []]);
    assert.deepEqual(lead.agents?.far[1]?.ranks, [3]);
    assert.notEqual(lead.agents?.far[1]?.key, keyOfLate);
    assert.deepEqual([lead.relayed[0], lead.isReady, lead.leadCause], [before, true, undefined]);
  });

  it("use a relay's new address only once the link to it is down", async (t) => {
    const { market, lead, replica } = await aRunningGroup(t);
    const door = replica.relayed[0]?.door;
    lead.provider.door = "203.0.113.2:4004";
    await market.pass(60);
    assert.deepEqual(replica.relayed[0]?.door, door);
    lead.provider.restart();
    await market.pass(20);
    assert.deepEqual([replica.relayed[0]?.door, replica.linked], [[lead.provider.door], [0]]);
  });

  it("fail new connections to a replica that has ended, and go on without it", async (t) => {
    const { market, lead, replica } = await aRunningGroup(t);
    replica.provider.journal.recordResult(replica.member, aResult());
    await market.pass(20);
    assert.equal(lead.agents?.far[0]?.hasEnded, true);
    await market.pass(2 * LEAD_TIMEOUT_SECONDS);
    assert.deepEqual([lead.leadCause, lead.provider.mesh.cutOffAt(lead.member)], [undefined, undefined]);
  });

  it("are not linked with a lease of another consumer, group or seat, even if it is listed", async (t) => {
    for (const change of [
      { consumer: address(4) },
      { group: { ...aGroup(1), id: bytes32(0x99) } },
      { group: aGroup(2) },
    ]) {
      const market = new Market(t);
      const [lead, other] = [market.order(0, 0), market.order(1, 1, change)];
      market.announce(lead, other);
      await market.pass(60);
      assert.deepEqual([lead.linked, other.relayed], [[], []]);
    }
  });

  it("tell an unlisted lease only that they have ended, and only if it is of their consumer and group", async (t) => {
    const { market, lead } = await aRunningGroup(t);
    const ask = ({ member: { node, taskId, index }, record }: Replica) =>
      lead.provider.answer({ ...lead.member, from: { taskId, index }, group: record.envelope.group }, node);
    const unlisted = market.order(2, 2);
    await assert.rejects(ask(unlisted), { code: "NOT_ALLOWED" });
    exit(lead);
    assert.deepEqual((await ask(unlisted)).end, { isFinal: true });
    for (const change of [{ consumer: address(4) }, { group: { ...aGroup(2), id: bytes32(0x99) } }])
      await assert.rejects(ask(market.order(2, 2, change)), { code: "NOT_ALLOWED" });
  });

  it("stay within a node's limits, even if the largest group is at one provider", async (t) => {
    const market = new Market(t);
    const seats = Array.from({ length: MAX_SEATS }, (_, at) => ({ name: `r-${at}`, role: "r", workers: 1 }));
    const orderAt = (seat: number) =>
      market.order(seat, Math.min(seat, 1), { group: { ...aGroup(seat), seats } });
    const [lead, others] = [orderAt(0), seats.slice(1).map((_, at) => orderAt(at + 1))];
    for (const other of others) market.announce(lead, other);
    market.announce(lead, ...others);
    await market.pass(15);
    const { requests } = lead.provider;
    const [requestsBefore, readsBefore] = [requests.all, market.chainReads];
    await market.pass(60);
    assert.equal(requests.mostOpen, 1);
    assert.ok(requests.all - requestsBefore < 60 * DEFAULT_PEER_LIMITS.node.requests.perSecond);
    assert.ok(market.chainReads - readsBefore < 10 * MAX_SEATS);
    exit(lead);
    await market.pass(40);
    assert.ok(others.every(({ leadCause }) => leadCause === "lead-ended"));
  });
});

describe("a replica without a client", () => {
  it("stops within seconds of its lead's success or failure, before the lead's result is stored", async (t) => {
    for (const [at, exitCode] of [
      [1, 0],
      [1, 1],
      [0, 0],
    ]) {
      const { market, lead, replica } = await aRunningGroup(t, at);
      assert.equal(replica.leadCause, undefined);
      exit(lead, exitCode);
      await market.pass(5);
      assert.equal(replica.leadCause, "lead-ended");
    }
  });

  it("stops if its lead has ended while its own daemon was down", async (t) => {
    const { market, lead, replica } = await aRunningGroup(t);
    replica.provider.state = "down";
    lead.provider.journal.recordResult(lead.member, aResult());
    market.stopBilling(lead);
    await market.pass(60);
    lead.provider.journal.close(lead.member);
    for (const { provider } of [lead, replica]) provider.restart();
    replica.provider.state = "up";
    await market.pass(5);
    assert.equal(replica.leadCause, "lead-ended");
  });

  it("waits for a lead that is unreachable, preempted, or stopped on the chain, and then stops", async (t) => {
    const losses = {
      unreachable: (_: Market, { provider }: Replica) => {
        provider.state = "down";
      },
      preempted: (_: Market, lead: Replica) => {
        lead.provider.journal.recordStop(lead.member, "preempted");
        exit(lead, 143);
      },
      "stopped while it runs": (market: Market, lead: Replica) => {
        market.stopBilling(lead);
        lead.provider.journal.recordStop(lead.member, "consumer");
        exit(lead, 143);
      },
      "stopped before its start": (market: Market, lead: Replica) => {
        market.stopBilling(lead);
        lead.provider.journal.recordLeft(lead.member, { reason: "stopped" });
      },
    };
    for (const [name, lose] of Object.entries(losses)) {
      const { market, lead, replica } = await aRunningGroup(t);
      lose(market, lead);
      await market.pass(LEAD_TIMEOUT_SECONDS);
      assert.equal(replica.leadCause, undefined, name);
      await market.pass(15);
      assert.equal(replica.leadCause, "lead-lost", name);
    }
  });

  it("stops at once when the lead's node hears, after a stop on the chain, that it was for good", async (t) => {
    const { market, lead, replica } = await aRunningGroup(t);
    lead.provider.journal.recordStop(lead.member, "consumer");
    exit(lead, 143);
    await market.pass(20);
    lead.provider.journal.recordStop(lead.member, "consumer", { reason: "requested" });
    await market.pass(5);
    assert.equal(replica.leadCause, "lead-ended");
  });

  it("stops if its lead is never ordered, and its daemon's restarts do not prolong the wait", async (t) => {
    const market = new Market(t);
    const replica = market.order(1, 1);
    await market.pass(LEAD_TIMEOUT_SECONDS / 2);
    replica.provider.restart();
    await market.pass(LEAD_TIMEOUT_SECONDS / 2);
    assert.equal(replica.leadCause, undefined);
    await market.pass(5);
    assert.equal(replica.leadCause, "lead-lost");
  });

  it("finds its lead again when its daemon returns after the time is up", async (t) => {
    const { market, lead, replica } = await aRunningGroup(t);
    lead.provider.state = "down";
    await market.pass(20);
    [lead.provider.state, replica.provider.state] = ["up", "down"];
    await market.pass(2 * LEAD_TIMEOUT_SECONDS);
    replica.provider.restart();
    replica.provider.state = "up";
    for (let rounds = 0; rounds < 20; rounds++) {
      await market.pass(5);
      assert.equal(replica.leadCause, undefined);
    }
    assert.equal(replica.record.leadMissingSince, undefined);
  });

  it("goes on with a lead that was replaced in time, and stops with that one", async (t) => {
    const { market, lead, replica } = await aRunningGroup(t);
    lead.provider.state = "down";
    await market.pass(LEAD_TIMEOUT_SECONDS - 10);
    const successor = market.order(0, 2);
    market.announce(successor, replica);
    await market.pass(2 * LEAD_TIMEOUT_SECONDS);
    assert.deepEqual([replica.leadCause, replica.linked], [undefined, [0]]);
    exit(successor);
    await market.pass(5);
    assert.equal(replica.leadCause, "lead-ended");
  });
});
