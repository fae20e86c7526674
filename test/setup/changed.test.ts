/** `npm test -- --changed`: which files have changed, what runs, and what is only named. */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { scratchFolder, writeFiles } from "../../packages/protocol/test/scratch.ts";
import { LAUNCHERS, planFor } from "../lib/changed-plan.ts";
import { remainingReport } from "../lib/changed-report.ts";
import { changesIn } from "../lib/changes.ts";
import { Checkout } from "../lib/checkout.ts";
import { Dependencies } from "../lib/dependencies.ts";
import { passesFolder } from "../lib/passes.ts";
import { root } from "../lib/run-suite.ts";
import { select } from "../lib/selection.ts";
import type { Suite } from "../lib/suite.ts";
import { suites } from "../suites.ts";
import { git, repository } from "./repository.ts";

const namesOf = (some: readonly Suite[]): string[] => some.map(({ name }) => name);

function commit(folder: string, files: Record<string, string> = {}): string {
  writeFiles(folder, files);
  git(folder, "add", "--all");
  git(folder, "commit", "--no-verify", "--message=Step");
  return folder;
}

describe("the changed files", () => {
  it("are the staged, unstaged, untracked, deleted and renamed ones, whatever their names", () => {
    const folder = commit(
      repository({ ".gitignore": "ignored", staged: "", unstaged: "", gone: "", old: "text" }),
    );
    assert.deepEqual(changesIn(folder), { present: [], deleted: [] });
    writeFiles(folder, { staged: "1", unstaged: "1", ignored: "1", '-a "ü"\n/b.ts': "" });
    git(folder, "add", "staged");
    git(folder, "mv", "old", "new");
    rmSync(join(folder, "gone"));
    assert.deepEqual(changesIn(folder), {
      present: ['-a "ü"\n/b.ts', "new", "staged", "unstaged"],
      deleted: ["gone", "old"],
    });
  });

  it("include a branch's commits with a base, but not the later commits of the base", () => {
    const folder = commit(commit(repository({ first: "" })), { theirs: "" });
    git(folder, "checkout", "-b", "work", "HEAD~");
    writeFiles(commit(folder, { ours: "" }), { uncommitted: "" });
    assert.deepEqual(changesIn(folder, "main"), { present: ["ours", "uncommitted"], deleted: [] });
    assert.throws(() => changesIn(folder, "mian"), /Cannot compare with "mian".*takes a branch or a commit/);
  });

  it("cannot be told without git", () => {
    assert.throws(() => changesIn(scratchFolder()), /needs git and a git checkout/);
  });
});

describe("the selected tests", () => {
  const files = {
    "sdk/package.json": "{}",
    "sdk/src/task/a.ts": "",
    "sdk/test/task/a.test.ts": 'import "../builders.ts";',
    "sdk/test/task/chain.test.ts": 'import "../fixture.ts"; import "../../src/task/a.ts";',
    "sdk/test/task/contract.test.ts": "await import(\n  `hardhat`);",
    "sdk/test/run/b.test.ts": 'import type { Chain } from "../fixture.ts"; import "../../src/base/gone.ts";',
    "sdk/test/builders.ts": 'new URL("vectors", import.meta.url);',
    "sdk/test/fixture.ts": 'import { startChain as start } from "../../devnet/chain.ts";',
  };
  const tests = Object.keys(files).filter((file) => file.endsWith(".test.ts"));
  const shards = ["1/2", "2/2"].map(
    (shard): Suite => ({
      group: "units",
      name: `sdk ${shard}`,
      counts: "node-test",
      files: tests,
      command: ["node", `--test-shard=${shard}`, ...tests],
    }),
  );
  const checkout = new Checkout(repository(files), scratchFolder());
  const plan = (present: string[], deleted: string[] = []) =>
    planFor({ present, deleted }, shards, Dependencies.of(checkout, deleted) ?? assert.fail());

  for (const [what, file] of [
    ["a source file", "sdk/src/task/a.ts"],
    ["a folder without tests of its own", "sdk/src/task/deep/c.ts"],
    ["a test", "sdk/test/task/a.test.ts"],
    ["a helper", "sdk/test/builders.ts"],
    ["test data", "sdk/test/vectors/a.json"],
  ] as const)
    it(`of ${what} are the light ones, each once`, () => {
      assert.deepEqual(
        plan([file]).tests.map(({ command }) => command),
        [["node", "sdk/test/task/a.test.ts"]],
      );
    });

  it("of a deleted file are those that still import it", () => {
    assert.deepEqual(plan([], ["sdk/src/base/gone.ts"]).tests[0]?.files, ["sdk/test/run/b.test.ts"]);
  });

  it("are none if all of them start a chain, and their suites are named", () => {
    assert.deepEqual(plan(["sdk/test/fixture.ts"]), { checks: [], tests: [], remaining: shards });
    assert.deepEqual(plan(["notes.txt"]).remaining, []);
  });
});

const dependencies = Dependencies.of(new Checkout(root, passesFolder));

describe("in this repository", { skip: !dependencies && "needs a git checkout" }, () => {
  // With a file's whole path in it, this test would itself be selected after each edit of that file.
  const find = (end: string) =>
    [...(dependencies?.files.keys() ?? [])].find((file) => file.endsWith(end)) ?? assert.fail(end);
  const plan = (end: string) =>
    planFor({ present: [find(end)], deleted: [] }, suites, dependencies ?? assert.fail());

  it("an edit of the SDK runs types, linters and its folder's tests, and names the markets", () => {
    const file = find("task/ranking.ts");
    const { checks, tests, remaining } = plan(file);
    assert.ok(namesOf(checks).includes("types of all else"));
    assert.equal(checks.find(({ name }) => name === "Biome")?.command.at(-1), `./${file}`);
    assert.ok(tests.some(({ files }) => files?.includes(find("task/ranking.test.ts"))));
    assert.ok(namesOf(remaining).includes("integration/light-market"));
    assert.ok(!namesOf(remaining).includes("programs in pods"));
  });

  it("a shared rule runs the tests of other packages that import it by name", () => {
    const files = plan("src/chain/price.ts").tests.flatMap(({ files = [] }) => files);
    assert.ok(files.includes(find("plan/prices.test.ts")));
    assert.ok(!files.includes(find("plan/instant.test.ts")));
  });

  it("an embedded file runs its Go package", () => {
    const { tests } = plan("gateway/closed.txt");
    assert.deepEqual(tests.find(({ counts }) => counts === "go-test")?.command.slice(-2), [
      "-v",
      "./internal/net/gateway",
    ]);
  });

  it("a guide names the suite that follows it, and a contract Hardhat's tests", () => {
    assert.ok(namesOf(plan("guides/verify-a-result.md").remaining).includes("integration/receipts"));
    assert.ok(namesOf(plan("/TaskRegistry.sol").remaining).includes("contracts"));
  });

  it("a changed configuration lints every file", () => {
    assert.equal(
      plan("biome.json")
        .checks.find(({ name }) => name === "Biome")
        ?.command.at(-1),
      ".",
    );
  });

  it("every launcher exists under its name", () => {
    for (const name of LAUNCHERS)
      git(root, "grep", "-E", `^export (async )?function ${name}\\(`, "devnet", "packages");
  });
});

it("the commands for the heavier suites fit into 80 columns, and select exactly those", () => {
  const remaining = suites.filter((_, at) => at % 3 > 0);
  const report = remainingReport(remaining, suites);
  assert.doesNotMatch(report, /.{81}/);
  const selected = report
    .split("\n\n")
    .slice(1)
    .flatMap((command) => {
      const words = execFileSync("sh", ["-c", `printf '%s\\n' ${command}`], { encoding: "utf8" }).split("\n");
      const only = words.filter((_, at) => words[at - 1] === "--only").flatMap((names) => names.split(","));
      return select(suites, words.includes("test:slow") ? ["ci", "slow"] : ["quick"], only);
    });
  assert.deepEqual(namesOf(selected).sort(), namesOf(remaining).sort());
});

describe("the command", () => {
  const run = (args: string[], env = {}) =>
    spawnSync(process.execPath, ["test/run.ts", ...args], {
      cwd: root,
      env: { ...process.env, ...env },
      encoding: "utf8",
    });

  it("says that no test ran if nothing has changed, and prints no total", () => {
    const folder = commit(repository({ "package.json": "{}" }));
    const { status, stdout } = run(["--changed"], { GIT_DIR: join(folder, ".git"), GIT_WORK_TREE: folder });
    assert.equal(status, 0);
    assert.match(stdout, /^No test ran: nothing has changed/);
    assert.doesNotMatch(stdout, /passed/);
  });

  it("refuses a stray argument, and other ways to choose suites", () => {
    assert.match(run(["main"]).stderr, /Unexpected argument "main"/);
    assert.equal(run(["--chnaged"]).stderr, "Unknown option '--chnaged'. --help lists the options.\n");
    assert.match(run(["--changed=main", "--slow"]).stderr, /cannot be combined/);
    assert.match(run(["--changed", "--slow"]).stderr, /cannot be combined/);
  });
});
