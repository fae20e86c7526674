import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { UNKNOWN_TIME } from "@dekuper/protocol";
import { type Address, stringToHex } from "viem";
import { AGEING_SECONDS } from "../../../src/offers/plan/queue.ts";
import { Timeline } from "../../../src/offers/plan/timeline.ts";
import { MAX_TICKETS_PER_MEMBER, TICKET_LIFETIME_SECONDS } from "../../../src/offers/queue/tickets.ts";
import { aMachine } from "../../task-spec.ts";
import { type Job, need, Workstation } from "./workstation.ts";

const HOUR = 3_600;
/** A job belongs to the member with its first letter. */
const job = (name: string, gpus = 1, seconds = HOUR): Job => ({
  name,
  member: `0x${name[0]}` as Address,
  gpus,
  seconds,
  ticket: stringToHex(name),
});

function aLab(gpus: number, running: readonly Job[], waiting: readonly Job[]) {
  const node = new Workstation(gpus);
  for (const one of running) assert.ok(node.start(one));
  const known = [...waiting];
  const places = () => node.tickets.places(node.facts());
  const nameOf = (id: string) => known.find(({ ticket }) => ticket === id)?.name;
  const wait = (one: Job): void => {
    if (!known.includes(one)) known.push(one);
    node.wait(one);
    places();
  };
  for (const one of waiting) wait(one);
  return {
    node,
    wait,
    places,
    order: () => places().map(({ ticket }) => nameOf(ticket.id)),
    turns: () => places().flatMap(({ ticket, isTurn }) => (isTurn ? [nameOf(ticket.id)] : [])),
    /** Lets time pass, while the given clients keep asking. */
    pass: (seconds: number, awake: readonly Job[]): void => {
      node.now += seconds;
      for (const one of awake) node.wait(one);
    },
  };
}

describe("a node's queue", () => {
  it("serves equal runs oldest first, and tells each when it starts", () => {
    const lab = aLab(1, [job("a0")], [job("a1"), job("a2"), job("a3")]);
    assert.deepEqual(
      lab.places().map(({ position, startsAt = 0 }) => [position, (startsAt - lab.node.now) / HOUR]),
      [1, 2, 3].map((at) => [at, at]),
    );
    lab.node.leases.delete("a0");
    assert.deepEqual(
      [lab.turns(), lab.node.start(job("a2")), lab.node.start(job("a1"))],
      [["a1"], false, true],
    );
  });

  it("keeps its order through a drain, whichever client notices the end first", () => {
    const lab = aLab(1, [], [job("a1"), job("b1")]);
    lab.node.tickets.setOpen(false, lab.node.now);
    lab.pass(HOUR, []);
    lab.node.tickets.setOpen(true, lab.node.now);
    lab.wait(job("b1"));
    assert.deepEqual(lab.turns(), ["a1"]);
    lab.pass(61, [job("b1")]);
    assert.deepEqual(lab.turns(), ["b1"]);
  });

  it("puts the member with the fewest GPUs in the whole lab first, and then alternates", () => {
    const lab = aLab(1, [job("c0")], [job("a1"), job("a2"), job("b1"), job("b2"), job("b3")]);
    assert.deepEqual(lab.order(), ["a1", "b1", "a2", "b2", "b3"]);
    lab.node.elsewhere = () => new Map([["0xa", 2]]);
    assert.deepEqual(lab.order(), ["b1", "b2", "a1", "b3", "a2"]);
  });

  it("gives a colleague the next free GPU, however long a sweep has waited, even if it had only that one", () => {
    const [trial, colleague] = [job("a1"), job("b1")];
    const lab = aLab(1, [job("a0", 1, 24 * HOUR)], [trial]);
    lab.pass(20 * HOUR, [trial]);
    lab.wait(colleague);
    lab.node.leases.delete("a0");
    assert.deepEqual(lab.turns(), ["b1"]);
  });

  it("holds free GPUs for the run at the front, also against a member who uses fewer", () => {
    const lab = aLab(2, [job("a0")], [job("a1", 2)]);
    lab.wait(job("b1", 1, 2 * HOUR));
    assert.deepEqual([lab.order(), lab.turns()], [["a1", "b1"], []]);
    lab.node.leases.delete("a0");
    assert.deepEqual(lab.turns(), ["a1"]);
  });

  it("holds them also behind a group that cannot tell when it starts", () => {
    const lab = aLab(4, [job("a0", 3)], []);
    lab.node.wait(job("c1"), { id: "0x", since: 1 }, UNKNOWN_TIME);
    lab.wait(job("a1", 4));
    lab.wait(job("b1", 1, 10 * HOUR));
    const startOf = (name: string) =>
      lab.places().find(({ ticket }) => ticket.id === job(name).ticket)?.startsAt;
    assert.deepEqual([startOf("a1"), startOf("b1")], [lab.node.now + HOUR, lab.node.now + 2 * HOUR]);
  });

  it("lets no group ahead of a member with fewer GPUs, however old it is", () => {
    const lab = aLab(10, [job("a0", 8), job("c0")], []);
    lab.node.wait(job("a1"), { id: "0xa1", since: 1 });
    lab.wait(job("c1"));
    lab.node.wait(job("b1"), { id: "0xb1", since: 2 });
    const members = lab.places().map(({ ticket, isTurn }) => [ticket.member, isTurn]);
    assert.deepEqual(members, [
      ["0xc", true],
      ["0xa", false],
      ["0xb", false],
    ]);
  });

  it("keeps a reservation while pods are being deleted, but not against the owner's work", () => {
    const waiting = [job("a1", 2), job("b1", 1, 2 * HOUR)];
    const lab = aLab(2, [job("a0")], waiting);
    lab.node.leases.delete("a0");
    lab.node.foreign = 1;
    assert.deepEqual(lab.turns(), []);
    lab.pass(60, waiting);
    assert.deepEqual(lab.turns(), ["b1"]);
  });

  it("lets a later run go first if it ends in time, and extends it only that far", () => {
    const lab = aLab(2, [job("a0")], [job("b1", 2)]);
    assert.equal(lab.node.start(job("c1", 1, HOUR + 1)), false);
    assert.equal(lab.node.start(job("c2", 1, HOUR - 600)), true);
    lab.node.restart();
    assert.deepEqual([lab.node.extend("c2", 601), lab.node.extend("c2", 600)], [false, true]);
    assert.deepEqual([lab.node.extend("a0", 60), lab.node.extend("c2", 60)], [true, true]);
  });

  it("takes a later run's turn back if its preparation makes it end too late", () => {
    const [large, short] = [job("b1", 2), job("c1", 1, HOUR - 600)];
    const lab = aLab(2, [job("a0")], [large]);
    assert.ok(lab.node.prepare(short));
    lab.pass(601, [large]);
    assert.equal(lab.node.prepare(short), undefined);
  });

  it("moves a member's oldest run ahead four hours after it was overtaken, but not the others", () => {
    const waiting = [job("a1"), job("a2"), job("b1"), job("c1")];
    const lab = aLab(2, [job("a0", 1, 99 * HOUR), job("d0")], waiting);
    lab.node.leases.delete("d0");
    assert.ok(lab.node.start(job("b1")));
    const left = waiting.filter(({ name }) => name !== "b1");
    lab.pass(AGEING_SECONDS - 1, left);
    assert.deepEqual(lab.order(), ["c1", "a1", "a2"]);
    lab.pass(1, left);
    assert.deepEqual(lab.order(), ["a1", "c1", "a2"]);
  });

  it("skips a silent client, who keeps its place for a week, also across a restart", () => {
    const [silent, awake] = [job("a1"), job("a2")];
    const lab = aLab(1, [], [silent, awake]);
    lab.node.restart();
    lab.pass(61, [awake]);
    assert.deepEqual([lab.order(), lab.turns()], [["a1", "a2"], ["a2"]]);
    lab.wait(silent);
    assert.deepEqual(lab.turns(), ["a1"]);
    lab.pass(TICKET_LIFETIME_SECONDS + 1, [awake]);
    assert.deepEqual(lab.order(), ["a2"]);
  });

  it("keeps its order, and skips a silent client, after the clock was set back", () => {
    const [silent, awake] = [job("a1"), job("a2")];
    const lab = aLab(1, [], [silent, awake]);
    lab.pass(-24 * HOUR, [awake, job("a3")]);
    assert.deepEqual([lab.order().slice(0, 2), lab.turns()], [["a1", "a2"], ["a2"]]);
  });

  it("serves a client without a ticket from what is left, and prepares one GPU for one contender only", () => {
    const lab = aLab(2, [], [job("a1")]);
    const ticketless = (name: string): Job => ({ ...job(name), ticket: undefined });
    assert.ok(lab.node.prepare(ticketless("b1")));
    assert.equal(lab.node.prepare(ticketless("c1")), undefined);
    assert.deepEqual(lab.turns(), ["a1"]);
  });

  it("gives two groups the same order at all nodes, wherever each came first", () => {
    const [older, younger] = [job("a1"), job("b1")];
    for (const arrivals of [
      [older, younger],
      [younger, older],
    ]) {
      const node = new Workstation(1);
      for (const one of arrivals) node.wait(one, { id: one.ticket ?? "0x", since: one === older ? 1 : 2 });
      assert.deepEqual([node.start(younger), node.start(older)], [false, true]);
    }
  });

  it("lends a group's reservation to short runs until its other nodes have room", () => {
    const node = new Workstation(1);
    node.wait(job("a1"), { id: "0x", since: 1 }, node.now + HOUR);
    assert.deepEqual([node.start(job("b1", 1, HOUR + 1)), node.start(job("b2"))], [false, true]);
  });

  it("bounds each member's tickets", () => {
    const node = new Workstation(1);
    for (let at = 0; at < MAX_TICKETS_PER_MEMBER; at++) assert.ok(node.wait(job(`a${at}`)));
    assert.deepEqual(
      [job("a0"), job("a-more"), job("b0")].map((one) => node.wait(one)),
      [true, false, true],
    );
  });

  it("starts no long run that Kubernetes could put on the reserved one of several machines", () => {
    const machines = (...gpus: number[]) => gpus.map((count) => aMachine(count));
    const timeline = new Timeline(
      { free: machines(1, 1), owed: [], expiries: [{ at: 100, free: () => machines(2, 1) }] },
      0,
    );
    timeline.book({ ...need(2), from: 100, until: 200 });
    assert.deepEqual([timeline.fits(need(1), 100), timeline.fits(need(1), 101)], [true, false]);
  });
});

describe("a machine whose job has ended", () => {
  const mayContinue = ({ node }: ReturnType<typeof aLab>, { name, member, gpus, seconds }: Job): boolean =>
    node.tickets.mayContinue(node.facts(), name, { member, demand: need(gpus), seconds });

  it("takes its member's next job while only that member waits", () => {
    assert.ok(mayContinue(aLab(1, [job("a0")], [job("a1"), job("a2")]), job("a0")));
  });

  it("yields to a colleague who has fewer GPUs, although its member's ticket is older", () => {
    assert.ok(!mayContinue(aLab(2, [job("a0"), job("a1")], [job("a2"), job("b0")]), job("a0")));
  });

  it("goes on if the waiting colleague has more GPUs", () => {
    const lab = aLab(3, [job("a0"), job("b0", 2)], [job("a1"), job("b1")]);
    assert.ok(mayContinue(lab, job("a0")));
  });
});
