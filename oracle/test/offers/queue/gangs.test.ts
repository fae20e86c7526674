import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { GangLab, playGangs, type ReplicaWish, type Submission, TICK_SECONDS } from "./gang-history.ts";

const HOUR = 3_600;
/** Time for the last run to end, for the group to hear of it, and to prepare its replicas. */
const SLACK_SECONDS = 8 * TICK_SECONDS;

/** A lab whose workstations are full for these times. */
async function aBusyLab(gpus: readonly number[], busyFor: readonly number[], runsFor = busyFor) {
  const lab = new GangLab(gpus);
  for (const [at, seconds] of busyFor.entries())
    if (seconds > 0) lab.submit("0xf", seconds, [{ gpus: gpus[at] ?? 0, at: [at] }], runsFor[at]);
  await lab.tick();
  return { lab, since: lab.now };
}

function assertStart({ startedAt = Infinity }: Submission, expected: number): void {
  assert.ok(
    startedAt >= expected && startedAt <= expected + SLACK_SECONDS,
    `it started ${startedAt - expected} s late`,
  );
}

const replicas = (...gpus: number[]): ReplicaWish[] => gpus.map((count) => ({ gpus: count }));

describe("a group with roles in a lab's queue", () => {
  it("reserves at each workstation for the time at which all have room, and only short runs go first", async () => {
    const { lab, since } = await aBusyLab([4, 4], [HOUR / 2, 2 * HOUR]);
    const group = lab.submit("0xa", 8 * HOUR, replicas(4, 4));
    await lab.tick();
    assert.equal(group.client.place?.expectedStartAt, since + 2 * HOUR);
    const [long, short] = [lab.submit("0xb", 2 * HOUR, replicas(1)), lab.submit("0xc", HOUR, replicas(1))];
    await lab.pass(2 * HOUR + SLACK_SECONDS);
    assertStart(short, since + HOUR / 2);
    assertStart(group, since + 2 * HOUR);
    assert.deepEqual([long.startedAt, group.falseStarts], [undefined, 0]);
  });

  it("gets its turn at one workstation only when all its replicas fit, and keeps it while they are prepared", async () => {
    const lab = new GangLab([8]);
    lab.submit("0xf", HOUR, replicas(4));
    await lab.tick();
    const since = lab.now;
    const group = lab.submit("0xa", HOUR, replicas(4, 2, 2));
    await lab.pass(5 * TICK_SECONDS);
    const rival = lab.submit("0xb", 2 * HOUR, replicas(2));
    await lab.pass(HOUR - 10 * TICK_SECONDS);
    assert.deepEqual([group.client.hasNews, lab.nodes[0]?.leases.size], [false, 1]);
    await lab.pass(2 * SLACK_SECONDS);
    assertStart(group, since + HOUR);
    assert.equal(rival.startedAt, undefined);
  });

  it("starts before a younger group that needs the same workstations, whichever frees first", async () => {
    const { lab, since } = await aBusyLab([4, 4], [HOUR, HOUR / 2]);
    const older = lab.submit("0xa", HOUR, [
      { gpus: 4, at: [0] },
      { gpus: 4, at: [1] },
    ]);
    const younger = lab.submit("0xb", HOUR, [
      { gpus: 4, at: [1] },
      { gpus: 4, at: [0] },
    ]);
    await lab.pass(2 * HOUR + 2 * SLACK_SECONDS);
    assertStart(older, since + HOUR);
    assertStart(younger, (older.startedAt ?? 0) + HOUR);
  });

  it("moves a replica aside when the workstation that another one needs is free early", async () => {
    const { lab, since } = await aBusyLab([4, 4, 4], [4 * HOUR, 9 * HOUR, 5 * HOUR], [HOUR, HOUR, 5 * HOUR]);
    const group = lab.submit("0xa", HOUR, [
      { gpus: 4, at: [0, 1] },
      { gpus: 4, at: [0, 2] },
    ]);
    await lab.pass(HOUR + SLACK_SECONDS);
    assertStart(group, since + HOUR);
  });

  it("holds nothing while it cannot fit, and starts once the owner has freed the GPUs", async () => {
    const lab = new GangLab([4, 4]);
    const [, owned = assert.fail()] = lab.nodes;
    owned.foreign = 4;
    const group = lab.submit("0xa", HOUR, replicas(4, 4));
    await lab.pass(5 * TICK_SECONDS);
    const [since, other] = [lab.now, lab.submit("0xb", HOUR, replicas(4))];
    await lab.pass(2 * HOUR);
    assertStart(other, since);
    assert.deepEqual([group.startedAt, group.client.place?.expectedStartAt], [undefined, undefined]);
    owned.foreign = 0;
    await lab.pass(SLACK_SECONDS);
    assert.notEqual(group.startedAt, undefined);
  });

  it("keeps its reservations while a workstation that is being vacated cannot tell when it has room", async () => {
    const { lab, since } = await aBusyLab([4, 4], [0, HOUR]);
    const group = lab.submit("0xa", HOUR, replicas(4, 4));
    await lab.pass(5 * TICK_SECONDS);
    lab.submit("0xb", 2 * HOUR, replicas(4));
    await lab.pass(HOUR - 6 * TICK_SECONDS);
    const [, vacated = assert.fail()] = lab.nodes;
    vacated.leases.clear();
    vacated.foreign = 4;
    await lab.pass(2 * TICK_SECONDS);
    vacated.foreign = 0;
    await lab.pass(SLACK_SECONDS);
    assertStart(group, since + HOUR);
  });

  it("gives all tickets back with its lead's, as a stop without a supervisor does", async () => {
    const { lab } = await aBusyLab([4, 4], [HOUR, HOUR]);
    const { client } = lab.submit("0xa", HOUR, replicas(4, 2, 2));
    await lab.tick();
    for (const node of lab.nodes) {
      node.tickets.leave("0xb", client.id);
      assert.equal(node.tickets.places(node.facts()).length, 3);
      node.tickets.leave("0xa", client.id);
      assert.deepEqual(node.tickets.places(node.facts()), []);
    }
  });
});

it("generated groups that compete with each other and with a stream of single runs all start", async () => {
  const [first = 1, last = first] = (process.env.SEEDS ?? "1-10").split("-").map(Number);
  for (let seed = first; seed <= last; seed++) await playGangs(seed);
});
