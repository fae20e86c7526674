/** The record of passes, and the choices that follow from it. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { RECORD_FILE } from "../lib/checkout.ts";
import { listingOf } from "../lib/listing.ts";
import { Passes } from "../lib/passes.ts";
import { parseBudget, shardOf, stalestWithin } from "../lib/portions.ts";
import { MAX_AGE, TestRecord } from "../lib/record.ts";
import { type ScheduleOptions, schedule } from "../lib/schedule.ts";
import type { Suite } from "../lib/suite.ts";
import { git, repository } from "./repository.ts";

const suiteOf = (name: string): Suite => ({
  group: "some",
  name,
  tier: "slow",
  command: ["true"],
  counts: "command",
  needs: ["light"],
});
const [a, b, c, d] = [suiteOf("a"), suiteOf("b"), suiteOf("c"), suiteOf("d")];
const all = [a, b, c, d];
const namesOf = (suites: readonly Suite[]): string => suites.map(({ name }) => name).join("");
const costOf = (cpuSeconds: number, wallSeconds = cpuSeconds, memoryMiB = 100) => ({
  wallSeconds,
  cpuSeconds,
  memoryMiB,
});

function checkout() {
  const root = repository({ [RECORD_FILE]: "{}", "code.ts": "" });
  git(root, "add", ".");
  git(root, "commit", "--message=first");
  return {
    root,
    open: () => new TestRecord(root),
    commit: () => git(root, "commit", "--all", "--allow-empty", "--message=next"),
    pass: (suite: Suite, seconds = 60) =>
      new TestRecord(root).add({ suite, state: "passed", cost: costOf(seconds) }, all),
  };
}

describe("the record", () => {
  it("has only the latest pass of each declared suite, also from two runs at once", () => {
    const { root, open, pass } = checkout();
    const other = open();
    for (const suite of [a, b, c]) pass(suite);
    other.add({ suite: a, state: "unchanged", cost: costOf(7) }, [a, b]);
    other.add({ suite: b, state: "interrupted", cost: costOf(1) }, [a, b]);
    assert.deepEqual(
      all.map((suite) => open().entryOf(suite)?.cpuSeconds),
      [7, 60, undefined, undefined],
    );
    assert.equal(readFileSync(join(root, RECORD_FILE), "utf8").match(/"commit":"[0-9a-f]{8}"/g)?.length, 2);
  });

  it("lists a suite as stale after many commits, after a failure, and before its first pass", () => {
    const { open, pass, commit } = checkout();
    pass(a);
    commit();
    pass(b);
    for (let count = 0; count < MAX_AGE; count++) commit();
    pass(c);
    open().add({ suite: c, state: "failed" }, all);
    assert.match(
      listingOf(all, all, open()),
      /a +slow +\d{4}-\S+ +60 +60 +stale\n +b .* 60\n +c .* failed\n +d +slow +never +stale\n\n.*3\.0 CPU minutes.*\n.*assume.*\n.*3 of 4/,
    );
  });

  it("takes no pass for fresh whose tests lacked a program, and keeps full sizes apart", () => {
    const { root, open, pass } = checkout();
    const skipped = (reason: string) => [{ name: "x", state: "skipped", seconds: 0, reason } as const];
    open().add({ suite: a, state: "passed", cost: costOf(1), tests: skipped("needs gcc") }, all);
    open().add({ suite: b, state: "passed", cost: costOf(1), tests: skipped("only with --full") }, all);
    assert.deepEqual([open().isStale(a), open().isStale(b)], [true, false]);
    assert.match(listingOf([a], all, open()), / a .* partial\n/);
    const full = () => new TestRecord(root, { isFull: true });
    assert.ok(full().isStale(b));
    full().add({ suite: b, state: "passed", cost: costOf(900) }, all);
    pass(c);
    assert.deepEqual([open().entryOf(b)?.cpuSeconds, full().entryOf(b)?.cpuSeconds], [1, 900]);
    assert.match(open().entryOf(c)?.processor ?? "", /^\d+ x \S/);
  });

  it("is no change or input itself, but an edit or another commit is", () => {
    const { root, open, pass, commit } = checkout();
    const [record, passes] = [open(), new Passes(scratchFolder(), root)];
    const digest = passes.digestOf(a) ?? assert.fail();
    pass(a);
    assert.deepEqual([record.isAtCommit(), passes.digestOf(a)], [true, digest]);
    writeFileSync(join(root, "code.ts"), "1");
    assert.equal(record.isAtCommit(), false);
    commit();
    assert.deepEqual([record.isAtCommit(), open().isAtCommit()], [false, true]);
  });

  it("names itself if a merge has damaged it", () => {
    assert.throws(() => new TestRecord(scratchFolder({ [RECORD_FILE]: "<<<" })), /record\.json is damaged/);
  });
});

it("a budget takes the stalest suites that can end in time", () => {
  const { open, pass, commit } = checkout();
  for (const [suite, seconds] of [
    [c, 900],
    [b, 300],
    [a, 300],
  ] as const) {
    pass(suite, seconds);
    commit();
  }
  const within = (time: string, cores: number) =>
    namesOf(stalestWithin(all, { seconds: parseBudget(time), cores }, open()));
  assert.deepEqual(
    [within("1h", 2), within("10m", 2), within("15m", 0.5), within("30s", 2)],
    ["dcba", "dba", "dc", ""],
  );
  for (const text of ["", "40", "0m", "soon"]) assert.throws(() => parseBudget(text), /such as 40m/);
});

it("shards have each suite once and about the same cost, even after one of them has run", () => {
  const { root, pass, commit } = checkout();
  for (const suite of all) pass(suite, suite === c ? 90 : 30);
  commit();
  const shard = (text: string) => namesOf(shardOf(all, text, new TestRecord(root, { isCommitted: true })));
  assert.equal(shard("1/2"), "c");
  pass(c, 1);
  assert.equal(shard("2/2"), "abd");
  for (const text of ["0/2", "3/2", "1", "1/0"]) assert.throws(() => shard(text), /such as 1\/2/);
});

describe("the suites that start together", () => {
  async function firstOf(options: Partial<ScheduleOptions>): Promise<string> {
    const [started, ended] = [[] as Suite[], new AbortController()];
    const run = (suite: Suite) => setImmediate(started.push(suite)).then(() => ended.abort());
    await schedule(all, { jobs: 3, clusters: 2, ...options }, run, ended.signal);
    return namesOf(started);
  }

  it("include one more if it mostly waits, but not if all were slowed by a full machine", async () => {
    assert.equal(await firstOf({ costOf: (suite) => costOf(suite === a ? 10 : 100, 100) }), "abc");
    assert.equal(await firstOf({ costOf: () => costOf(60, 100) }), "ab");
  });

  it("fit into the memory, unless one alone exceeds it", async () => {
    const large = (one: Suite) => ({
      memoryBytes: 2 ** 30,
      costOf: (suite: Suite) => costOf(1, 1, suite === one ? 2_000 : 100),
    });
    assert.deepEqual([await firstOf(large(b)), await firstOf(large(a))], ["ac", "a"]);
  });

  it("exclude one that would end too late", async () => {
    assert.equal(await firstOf({ isTooLate: (suite) => suite === a }), "bc");
  });
});
