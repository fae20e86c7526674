/** The record of passes, and the choices that follow from it. */
import assert from "node:assert/strict";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { Checkout, RECORD_FILE } from "../lib/checkout.ts";
import { listingOf } from "../lib/listing.ts";
import { Passes } from "../lib/passes.ts";
import { TestRecord } from "../lib/record.ts";
import { type ScheduleOptions, schedule } from "../lib/schedule.ts";
import type { Suite } from "../lib/suite.ts";
import { repository } from "./repository.ts";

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

const FILES = {
  [RECORD_FILE]: "{}",
  "guide.md": "",
  "sdk/package.json": "{}",
  "sdk/saves/copy.ts": "",
  "sdk/saves/test/copy.test.ts": "",
  "sdk/prices.ts": "",
  "test/kit/market.ts": "",
  "test/saves/helper.ts": 'new URL("../../guide.md", import.meta.url);',
  "test/saves/a.test.ts": 'import "./helper.ts"; import "../kit/market.ts"; import "../../sdk/prices.ts";',
};

function checkout() {
  const root = repository(FILES);
  const open = (options = {}) => new TestRecord(new Checkout(root, scratchFolder()), options);
  return {
    root,
    open,
    edit: (file: string, text = "// edited") => writeFileSync(join(root, file), text),
    pass: (suite: Suite, seconds = 60) =>
      open().add({ suite, state: "passed", cost: costOf(seconds) }, [...new Set([...all, suite])]),
  };
}

describe("a slow suite with a subject", () => {
  const saves = { ...suiteOf("saves"), files: ["test/saves/a.test.ts"], subject: ["sdk/saves"] };

  for (const [file, isStale] of [
    ["sdk/saves/copy.ts", true],
    ["sdk/saves/new.ts", true],
    ["test/saves/a.test.ts", true],
    ["test/saves/helper.ts", true],
    ["guide.md", true],
    ["sdk/prices.ts", false],
    ["sdk/saves/test/copy.test.ts", false],
    ["test/kit/market.ts", false],
  ] as const) {
    it(`${isStale ? "is stale" : "stays fresh"} after an edit of ${file}`, () => {
      const { open, pass, edit } = checkout();
      pass(saves);
      edit(file);
      assert.equal(open().isStale(saves), isStale);
    });
  }

  it("stays fresh after an edit of the tests in a folder that it names", () => {
    const { open, pass, edit } = checkout();
    edit("test/saves/a.test.ts", 'new URL("../../sdk", import.meta.url);');
    pass(saves);
    edit("sdk/saves/test/copy.test.ts");
    assert.ok(!open().isStale(saves));
  });

  it("is stale while a file is deleted, and fresh once it is restored", () => {
    const { root, open, pass, edit } = checkout();
    pass(saves);
    rmSync(join(root, "sdk/saves/copy.ts"));
    assert.ok(open().isStale(saves));
    edit("sdk/saves/copy.ts", "");
    assert.ok(!open().isStale(saves));
  });

  it("is not recorded if its subject changed while it ran", () => {
    const { open, edit } = checkout();
    const record = open();
    edit("sdk/saves/copy.ts");
    assert.equal(record.add({ suite: saves, state: "passed", cost: costOf(1) }, [saves]), false);
    assert.equal(open().entryOf(saves), undefined);
  });
});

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
    assert.equal(readFileSync(join(root, RECORD_FILE), "utf8").match(/"digest":"[0-9a-f]{12}"/g)?.length, 2);
  });

  it("lists a market's suite without a subject as stale after any change, a failure, and before its first pass", () => {
    const { open, pass, edit } = checkout();
    pass(a);
    edit("sdk/prices.ts");
    pass(b);
    pass(c);
    open().add({ suite: c, state: "failed" }, all);
    assert.match(
      listingOf(all, all, open()),
      /a +slow +\d{4}-\S+ +60 +60 +stale\n +b .* 60\n +c .* failed\n +d +slow +never +stale\n\n.*3\.0 CPU minutes.*\n.*3 of 4.*--stale/,
    );
  });

  it("takes no pass for fresh whose tests lacked a program, and keeps full sizes apart", () => {
    const { open, pass } = checkout();
    const skipped = (reason: string) => [{ name: "x", state: "skipped", seconds: 0, reason } as const];
    open().add({ suite: a, state: "passed", cost: costOf(1), tests: skipped("needs gcc") }, all);
    open().add({ suite: b, state: "passed", cost: costOf(1), tests: skipped("only with --full") }, all);
    assert.deepEqual([open().isStale(a), open().isStale(b)], [true, false]);
    assert.match(listingOf([a], all, open()), / a .* partial\n/);
    const full = () => open({ isFull: true });
    assert.ok(full().isStale(b));
    full().add({ suite: b, state: "passed", cost: costOf(900) }, all);
    pass(c);
    assert.deepEqual([open().entryOf(b)?.cpuSeconds, full().entryOf(b)?.cpuSeconds], [1, 900]);
    assert.match(open().entryOf(c)?.processor ?? "", /^\d+ x \S/);
  });

  it("is no input itself", () => {
    const { root, pass } = checkout();
    const passes = new Passes(scratchFolder(), root);
    const digest = passes.digestOf(a) ?? assert.fail();
    pass(a);
    assert.equal(passes.digestOf(a), digest);
  });

  it("names itself if a merge has damaged it", () => {
    const { open, edit } = checkout();
    edit(RECORD_FILE, "<<<");
    assert.throws(open, /record\.json is damaged/);
  });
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

  it("are the longest, and those that have never run", async () => {
    const seconds = new Map([
      [a, 10],
      [b, 20],
      [d, 30],
    ]);
    const costs = (suite: Suite) => (suite === c ? undefined : costOf(seconds.get(suite) ?? 0));
    assert.equal(await firstOf({ costOf: costs }), "cd");
  });
});
