/** Which suites a test run has, what it skips, and what it prints. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { stripVTControlCharacters } from "node:util";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { parallelismFor } from "../lib/parallelism.ts";
import { Passes } from "../lib/passes.ts";
import { root, type SuiteResult } from "../lib/run-suite.ts";
import { schedule } from "../lib/schedule.ts";
import { preparationsFor, select } from "../lib/selection.ts";
import type { Suite } from "../lib/suite.ts";
import { HEADER, lineOf, summaryOf } from "../lib/summary.ts";
import { filesOf, unassignedFiles } from "../lib/test-files.ts";
import { runSuites, type TestRunOptions } from "../lib/test-run.ts";
import { preparations } from "../suites/preparations.ts";
import { suites } from "../suites.ts";
import { repository } from "./repository.ts";

const never = new AbortController().signal;
const suiteOf = (name: string, more: Partial<Suite> = {}): Suite => ({
  group: "units",
  name,
  command: ["true"],
  counts: "command",
  ...more,
});
const namesOf = (some: readonly Suite[]): string[] => some.map(({ name }) => name);
const statesOf = (results: readonly SuiteResult[]): string[] =>
  results.map(({ suite, state }) => `${suite.name} ${state}`);
const totalOf = (results: readonly SuiteResult[]) => summaryOf(results, []).split("\n").at(-1);

function nodeSuite(code: string): Suite {
  const file = join(scratchFolder({ "a.test.mjs": `import { it } from "node:test"; ${code}` }), "a.test.mjs");
  return suiteOf("node", {
    command: ["node", "--test", file],
    counts: "node-test",
    env: { NODE_TEST_CONTEXT: undefined },
  });
}

/** Returns a function that runs suites, and remembers their passes from one call to the next. */
function newRunner() {
  const passes = new Passes(scratchFolder(), repository({ "code.ts": "" }));
  const silent = { onStart: () => undefined, onOutput: () => undefined, onResult: () => undefined };
  const defaults = {
    preparations: [],
    passes,
    reusesPasses: true,
    isStrict: false,
    jobs: 1,
    clusters: 1,
    signal: never,
  };
  return (chosen: readonly Suite[], options: Partial<TestRunOptions> = {}) =>
    runSuites(chosen, { ...defaults, ...silent, ...options });
}

describe("selecting suites", () => {
  const all = [suiteOf("a"), suiteOf("b", { tier: "ci" }), suiteOf("c", { tier: "slow", group: "large" })];

  it("takes those of the tiers, also within a group", () => {
    assert.deepEqual(namesOf(select(all, ["quick", "ci"])), ["a", "b"]);
    assert.deepEqual(namesOf(select(all, ["slow"])), ["c"]);
    assert.deepEqual(namesOf(select(all, ["quick"], ["units", "a"])), ["a"]);
  });

  it("takes a name or a group from another tier if this one lacks it", () => {
    assert.deepEqual(namesOf(select(all, ["quick"], ["large", "b"])), ["b", "c"]);
  });

  it("takes only one of two tiers' suites with the same name", () => {
    const twins = [suiteOf("a", { tier: "ci" }), suiteOf("a", { tier: "slow" })];
    assert.deepEqual(select(twins, ["quick"], ["a"]), [twins[0]]);
    assert.deepEqual(select(twins, ["ci", "slow"], ["a"]), [twins[1]]);
  });

  it("refuses an unknown name, and lists the groups", () => {
    assert.throws(() => select(all, ["quick"], ["unit"]), /no group or suite "unit".*are large, units\./);
  });
});

describe("the declared suites", () => {
  it("have names that --only accepts and that fit the table", () => {
    assert.deepEqual(
      namesOf([...preparations, ...suites]).filter((name) => name.includes(",") || name.length > 38),
      [],
    );
  });

  it("build no cluster for contracts, linters and types", () => {
    const chosen = select(suites, ["quick"], ["contracts", "lint", "types"]);
    assert.deepEqual(namesOf(preparationsFor(chosen, preparations)), ["prepare the contracts"]);
  });

  it("must cover every test file, and name none that is gone", () => {
    const checkout = repository({ "a.test.ts": "", "b.test.ts": "", "c_test.go": "", "d.ts": "" });
    assert.deepEqual(unassignedFiles([suiteOf("a", { files: ["a.test.ts"] })], checkout), [
      "b.test.ts",
      "c_test.go",
    ]);
    assert.throws(() => filesOf("test/gone.test.ts"), /test\/gone.test.ts, which does not exist/);
  });
});

describe("a need", () => {
  const build = suiteOf("build", { prepares: ["geth"] });
  const user = suiteOf("user", { needs: ["geth"] });
  const blocked = suiteOf("blocked", { needs: ["geth", "program:no-such-program"] });

  it("that the machine lacks skips the suite with the reason, and prepares nothing", async () => {
    const results = await newRunner()([blocked], { preparations: [build] });
    assert.match(
      stripVTControlCharacters(results.map(lineOf).join()),
      /^skip blocked +1\n +needs no-such-program$/,
    );
    assert.equal(totalOf(results), "0 passed, 0 failed, 1 skipped");
  });

  it("of a preparation is one of its suites too", async () => {
    const results = await newRunner()([user], {
      preparations: [{ ...build, needs: ["program:no-such-program"] }],
    });
    assert.deepEqual(statesOf(results), ["user skipped"]);
  });

  it("that the machine lacks fails a suite or a single test in CI, while other skips stay", async () => {
    const tests = nodeSuite('it("a", { skip: "needs gcc" }); it("b", { skip: "root reads everything" });');
    const results = await newRunner()([blocked, tests], { isStrict: true });
    assert.equal(totalOf(results), "0 passed, 2 failed, 1 skipped");
    assert.match(results[1]?.report ?? "", /^Could not run: .*: a \(needs gcc\)$/);
  });

  it("is prepared first, and not at all for a suite that has passed", async () => {
    const [run, options] = [newRunner(), { preparations: [build], jobs: 3 }];
    assert.deepEqual(statesOf(await run([user], options)), ["build passed", "user passed"]);
    assert.deepEqual(statesOf(await run([user], options)), ["user unchanged"]);
    assert.equal((await run([user], { ...options, reusesPasses: false })).length, 2);
  });

  it("whose preparation fails skips only the suites that have it", async () => {
    const results = await newRunner()([user, suiteOf("other")], {
      preparations: [{ ...build, command: ["false"] }],
    });
    assert.deepEqual(statesOf(results), ["build failed", "user skipped", "other passed"]);
  });
});

it("at most two suites have clusters at a time, and another suite takes the third slot", async () => {
  const chosen = [..."abc"].map((name) => suiteOf(name, { needs: ["light"] })).concat(suiteOf("d"));
  const started: Suite[] = [];
  await schedule(chosen, { jobs: 3, clusters: 2 }, (suite) => setImmediate(void started.push(suite)), never);
  assert.deepEqual(namesOf(started), ["a", "b", "d", "c"]);
});

it("parallelism follows the cores, as far as the memory allows", () => {
  const on = (cores: number, gib: number) =>
    Object.values(parallelismFor({ cores, memoryBytes: gib * 2 ** 30 }));
  assert.deepEqual(on(2, 23), [3, 2]);
  assert.deepEqual(on(1, 23), [2, 1]);
  assert.deepEqual(on(16, 64), [17, 4]);
  assert.deepEqual(on(16, 4), [2, 1]);
  assert.deepEqual(on(2, 0.5), [1, 1]);
});

it("a cgroup's memory limit counts instead of the machine's memory", (t) => {
  t.mock.method(process, "constrainedMemory", () => 2 ** 30);
  assert.deepEqual(parallelismFor(), { jobs: 1, clusters: 1 });
});

describe("a pass is not remembered", () => {
  for (const [when, preparation, test] of [
    ["while the suite ran", "true", "echo two > $0"],
    ["and restored while the suite ran", "true", "echo two > $0; printf one > $0"],
    ["after its preparation began", "echo two > $0", "true"],
  ] as const) {
    it(`if a file was edited ${when}`, async () => {
      const checkout = repository({ "code.txt": "one" });
      const passes = new Passes(scratchFolder(), checkout);
      const commandOf = (script: string) => ["sh", "-c", script, join(checkout, "code.txt")] as const;
      const suite = suiteOf("user", { needs: ["geth"], command: commandOf(test) });
      const build = suiteOf("build", { prepares: ["geth"], command: commandOf(preparation) });
      const before = passes.digestOf(suite);
      assert.deepEqual(statesOf(await newRunner()([suite], { passes, preparations: [build] })), [
        "build passed",
        "user passed",
      ]);
      for (const digest of [before, passes.digestOf(suite)])
        assert.equal(await passes.find(digest ?? assert.fail()), undefined);
    });
  }
});

it("an interrupted suite neither fails nor passes, and the next run resumes with it", async () => {
  const done = join(scratchFolder(), "done");
  const waits = nodeSuite(`import { existsSync } from "node:fs";
    it("waits", () => existsSync("${done}") || new Promise(() => setInterval(() => console.log("waiting"), 50)));`);
  const [run, chosen, stop] = [
    newRunner(),
    [suiteOf("first"), waits, suiteOf("last", { command: ["true", "last"] })],
    new AbortController(),
  ];
  const interrupted = await run(chosen, { signal: stop.signal, onOutput: () => stop.abort() });
  assert.deepEqual(statesOf(interrupted), ["first passed", "node interrupted"]);
  assert.equal(totalOf(interrupted), "1 passed, 0 failed, 0 skipped");
  writeFileSync(done, "");
  const resumed = await run(chosen);
  assert.deepEqual(statesOf(resumed), ["first unchanged", "node passed", "last passed"]);
  assert.equal(totalOf(resumed), "3 passed, 0 failed, 0 skipped");
});

describe("the output", () => {
  it("has a long failure in full, and the cause of a file that crashes", async () => {
    const [long, crashed] = await newRunner()([
      suiteOf("long", { command: ["sh", "-c", "seq 500; false"] }),
      nodeSuite('throw new Error("at " + "import");'),
    ]);
    assert.equal(long?.report.split("\n").length, 500);
    assert.match(crashed?.report ?? "", /at import/);
  });

  it("fits into 80 columns", async () => {
    const suite = nodeSuite(`it("${"a long title ".repeat(9)}", { skip: "${"a long reason ".repeat(9)}" });`);
    const results = await newRunner()([{ ...suite, name: "n".repeat(38) }]);
    const text = [HEADER, ...results.map(lineOf), summaryOf(results, ["a note ".repeat(30)])].join("\n");
    assert.doesNotMatch(stripVTControlCharacters(text), /.{81}/);
  });

  it("of the command ends with the total, and only --ci fails where a program is missing", () => {
    const run = (...flags: string[]) => {
      const env = { ...process.env, PATH: scratchFolder() };
      const args = ["test/run.ts", "--only", "programs in pods", ...flags];
      const { status, stdout } = spawnSync(process.execPath, args, {
        cwd: root,
        env: { ...env, TMPDIR: env.PATH },
        encoding: "utf8",
      });
      assert.match(stdout, /needs Go\n/);
      return [status, stdout.trimEnd().split("\n").at(-1)];
    };
    assert.deepEqual(run(), [0, "0 passed, 0 failed, 1 skipped"]);
    assert.deepEqual(run("--ci"), [1, "0 passed, 1 failed, 0 skipped"]);
  });
});
