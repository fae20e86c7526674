import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { stripVTControlCharacters } from "node:util";
import { readOfProcess, signalProcess } from "@dekuper/protocol/host";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { leftOf } from "../lib/leftovers.ts";
import { unless } from "../lib/needs.ts";
import { countsOf } from "../lib/outcomes.ts";
import { Passes } from "../lib/passes.ts";
import { runSuite, SILENCE_MS } from "../lib/run-suite.ts";
import { underStress } from "../lib/stress.ts";
import type { Suite } from "../lib/suite.ts";
import { summaryOf } from "../lib/summary.ts";
import { TemporaryFolder } from "../lib/temporary-folder.ts";

const never = new AbortController().signal;

/** A suite that runs a line of JavaScript. */
function suiteOf(script: string): Suite {
  return { group: "units", name: "tiny", command: ["node", "-e", script], counts: "command" };
}

describe("a suite", { concurrency: true }, () => {
  it("fails with its output if its command fails", async () => {
    const result = await runSuite(
      suiteOf('console.log("the reason"); process.exitCode = 3'),
      () => undefined,
      never,
    );
    assert.deepEqual([result.passed, result.failed, result.report], [0, 1, "the reason"]);
  });

  it("has a temporary folder of its own, which is removed and whose leftovers are named", async () => {
    let folder = "";
    const write = (text: string) => {
      folder += text.trim();
    };
    const script = `const folder = require("node:os").tmpdir();
      require("node:fs").writeFileSync(folder + "/forgotten", ""); console.log(folder)`;
    const { leftovers } = await runSuite(suiteOf(script), write, never);
    assert.deepEqual(leftovers, [`${folder}/forgotten`]);
    assert.ok(!existsSync(folder));
  });
});

it("a suite is ended when it is silent for too long, however long it has worked before", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const script = `const say = () => console.log(process.pid);
    process.on("SIGUSR2", say); say(); setInterval(() => {}, 60_000);`;
  const lines: string[] = [];
  const write = (text: string) => {
    lines.push(text);
    if (lines.length > 3) return;
    t.mock.timers.tick(SILENCE_MS - 1);
    if (lines.length < 3) return void process.kill(Number(text), "SIGUSR2");
    t.mock.timers.tick(1);
    t.mock.timers.reset();
  };
  const { failed } = await runSuite(suiteOf(script), write, never);
  assert.equal(failed, 1);
  assert.equal(lines[3], "-- tiny: silent for 25 minutes, ended\n");
});

it("a suite under stress runs in another order for each seed, and loses what only a weak reference holds", async () => {
  const folder = scratchFolder({
    "a.test.mjs": `import { describe, it } from "node:test";
      import { setTimeout } from "node:timers/promises";
      describe("all", () => { for (const name of "abcdef") it(name, () => {}); });
      it("collects", async () => {
        const weak = new WeakRef({});
        while (weak.deref()) await setTimeout(500);
      });`,
  });
  const command = ["node", "--test", join(folder, "a.test.mjs")] as const;
  const env = { NODE_TEST_CONTEXT: undefined };
  const rounds = underStress([{ group: "units", name: "tiny", command, counts: "node-test", env }], 2, 7);
  assert.deepEqual(
    rounds.map(({ name }) => name),
    ["tiny, seed 7", "tiny, seed 8"],
  );
  const [one, other] = await Promise.all(rounds.map((suite) => runSuite(suite, () => undefined, never)));
  assert.deepEqual([one?.passed, other?.passed], [7, 7]);
  assert.notDeepEqual(
    one?.tests.map(({ name }) => name),
    other?.tests.map(({ name }) => name),
  );
});

describe("the end of a test run", () => {
  const run = (counts: Suite["counts"], command: Suite["command"]) =>
    runSuite(
      { group: "units", name: counts, command, counts, env: { NODE_TEST_CONTEXT: undefined } },
      () => undefined,
      never,
    );

  it("counts and names what Node's and Go's runners have passed, failed and skipped", {
    skip: unless("go"),
  }, async () => {
    const folder = scratchFolder({
      "a.test.mjs": `import { describe, it } from "node:test";
        describe("all", () => { it("holds", () => {}); it("breaks", () => { throw new Error("the cause"); }); });
        it("is left out", { skip: true }, () => {});
        describe("are left out", { skip: "no disk" }, () => { it("one", () => {}); });`,
      "go.mod": "module tiny\n",
      "a_test.go": `package tiny
        import "testing"
        func TestHolds(t *testing.T) { t.Run("part", func(*testing.T) {}) }
        func TestBreaks(t *testing.T) { t.Error("the reason") }
        func TestLeftOut(t *testing.T) { t.Parallel(); t.Skip("no disk") }`,
    });
    const results = await Promise.all([
      run("node-test", ["node", "--test", join(folder, "a.test.mjs")]),
      run("go-test", ["go", "-C", folder, "test", "-v"]),
    ]);
    const summary = stripVTControlCharacters(summaryOf(results, [], true));
    assert.equal(summary.split("\n").at(-1), "2 passed, 2 failed, 3 skipped");
    assert.match(
      summary,
      /1 no reason given\n.*left\s+out\n +2 no disk\n.*are\s+left\s+out.*- TestLeftOut \(no disk\)\n/s,
    );
    assert.match(summary, /Failed\n.*breaks\n +- TestBreaks\n/s);
    const reports = results.map(({ report }) => report).join("\n");
    assert.match(reports, /the cause.*the reason/s);
    assert.doesNotMatch(reports, /holds/i);
  });

  it("has a failure's cause also if its runner is killed before the end", async () => {
    const folder = scratchFolder({
      "a.test.mjs": `import { it } from "node:test";
        it("breaks", () => { throw new Error("the cause under " + process.ppid + "."); });
        it("hangs", () => new Promise(() => setInterval(() => {}, 60_000)));`,
    });
    const command = ["node", "--test", join(folder, "a.test.mjs")] as const;
    const suite = {
      ...suiteOf(""),
      command,
      counts: "node-test",
      env: { NODE_TEST_CONTEXT: undefined },
    } as const;
    const write = (text: string) => {
      const runner = /the cause under (\d+)\./.exec(text)?.[1];
      // After SIGTERM, the runner may still print its own list of failures.
      const group = readOfProcess(Number(runner), "stat").split(" ")[4];
      if (group !== undefined) signalProcess(-Number(group), "SIGKILL");
    };
    const { report } = await runSuite(suite, write, never);
    assert.match(report, /breaks: Error: the cause/);
  });

  it("names the slowest tests, the slowest first", () => {
    const tests = Array.from({ length: 30 }, (_, at) => ({
      name: `test ${at}`,
      state: "passed" as const,
      seconds: at,
    }));
    const result = {
      suite: suiteOf(""),
      ...countsOf(tests),
      tests,
      seconds: 1,
      cpuSeconds: 1,
      report: "",
      leftovers: [],
    };
    const [slowest = ""] = summaryOf([{ ...result, state: "passed" }], [], true).split("\n\n");
    assert.deepEqual(slowest.split("\n").slice(1, 3), ["  29 s test 29", "  28 s test 28"]);
    assert.doesNotMatch(slowest, /test 0/);
  });

  it("counts a runner that fails without a failing test, or runs none, as one failure", async () => {
    const results = await Promise.all([
      run("go-test", ["sh", "-c", "echo '--- PASS: TestOne (0.00s)'; exit 2"]),
      run("go-test", ["true"]),
    ]);
    assert.deepEqual(
      results.map(({ failed }) => failed),
      [1, 1],
    );
  });
});

it("a test run ends what a killed one left running", async () => {
  const code = `import { runSuite } from "./test/lib/run-suite.ts";
    const suite = { group: "units", name: "left", counts: "command", command: ["node", "-e",
      "console.log(require('node:os').tmpdir()); setInterval(() => {}, 60_000)"] };
    await runSuite(suite, (text) => process.stdout.write(text), new AbortController().signal);`;
  const killed = spawn(process.execPath, ["--input-type=module", "--eval", code], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  const [folder] = await once(killed.stdout.setEncoding("utf8"), "data");
  killed.kill("SIGKILL");
  await once(killed, "exit");
  const path = String(folder).trim();
  assert.ok((await TemporaryFolder.sweep()).includes(path));
  assert.deepEqual(await leftOf(path), []);
  assert.ok(!existsSync(path));
});

describe("the passes that this machine remembers", () => {
  const suite = { command: ["node", "test.js"], files: ["a.test.ts"] } as const;

  function checkout(): { root: string; write(file: string, text: string): void } {
    const root = scratchFolder();
    execFileSync("git", ["init", "--quiet", root]);
    const write = (file: string, text: string) => {
      mkdirSync(join(root, "part"), { recursive: true });
      writeFileSync(join(root, file), text);
    };
    write("part/code.ts", "one");
    write("other.ts", "one");
    write("a.test.ts", 'readdirSync("part");');
    return { root, write };
  }

  it("hold for every checkout with the same files, and for no other content", async () => {
    const folder = scratchFolder();
    const [first, second] = [checkout(), checkout()];
    const [here, there] = [new Passes(folder, first.root), new Passes(folder, second.root)];
    const digest = here.digestOf(suite);
    assert.ok(digest);
    assert.equal(await here.find(digest), undefined);
    const pass = { passed: 7, skipped: 0, tests: [] };
    await here.remember(digest, pass);
    second.write("other.ts", "two");
    assert.equal(there.digestOf(suite), digest);
    assert.deepEqual(await there.find(digest), pass);
    second.write("part/code.ts", "two");
    assert.notEqual(there.digestOf(suite), digest);
    second.write("part/code.ts", "one");
    second.write("part/new.ts", "");
    assert.notEqual(there.digestOf(suite), digest);
  });

  it("do not stand in for a run with full sizes or other variables", async (t) => {
    const passes = new Passes(scratchFolder(), checkout().root);
    t.mock.property(process, "env", { PATH: process.env.PATH });
    const digest = passes.digestOf(suite);
    assert.notEqual(passes.digestOf({ ...suite, env: { MODE: "other" } }), digest);
    process.env.DEKUPER_TEST_FULL = "1";
    assert.notEqual(passes.digestOf(suite), digest);
  });

  it("expire once the machine has what a skipped test needed", async () => {
    const passes = new Passes(scratchFolder(), checkout().root);
    const findAfterSkip = async (reason: string) => {
      const tests = [{ name: "one", state: "skipped", seconds: 0, reason }] as const;
      await passes.remember("digest", { passed: 1, skipped: 1, tests });
      return passes.find("digest");
    };
    assert.equal((await findAfterSkip("needs no-such-program"))?.skipped, 1);
    assert.equal(await findAfterSkip("needs git"), undefined);
  });

  it("are not used for a suite that always runs, or outside of a git repository", async () => {
    const folder = scratchFolder();
    assert.equal(new Passes(folder, checkout().root).digestOf({ ...suite, alwaysRuns: true }), undefined);
    assert.equal(new Passes(folder, folder).digestOf(suite), undefined);
  });
});
