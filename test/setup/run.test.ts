import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { leftOf } from "../lib/leftovers.ts";
import { Passes } from "../lib/passes.ts";
import { runSuite, type Suite } from "../lib/run-suite.ts";
import { TemporaryFolder } from "../lib/temporary-folder.ts";

const never = new AbortController().signal;

/** A suite that runs a line of JavaScript. */
function suiteOf(script: string): Suite {
  return { group: "units", name: "tiny", command: ["node", "-e", script], counts: "command" };
}

describe("a suite", { concurrency: true }, () => {
  it("fails with its last lines if its command fails", async () => {
    const result = await runSuite(
      suiteOf('console.log("the reason"); process.exitCode = 3'),
      () => undefined,
      never,
    );
    assert.deepEqual([result.passed, result.failed, result.report], [0, 1, "the reason"]);
  });

  it("is ended when it is silent for too long, however long it has worked before", async () => {
    const started = performance.now();
    const script = `let ticks = 0;
      const timer = setInterval(() => { console.log("works"); if (++ticks === 5) clearInterval(timer); }, 300);
      setTimeout(() => {}, 60_000);`;
    let output = "";
    const write = (text: string) => {
      output += text;
    };
    const { failed } = await runSuite(suiteOf(script), write, never, 1_000);
    assert.equal(failed, 1);
    assert.equal(output.match(/works/g)?.length, 5);
    assert.match(output, /silent for 1 s, ended/);
    assert.ok(performance.now() - started < 30_000);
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
  const suite = { command: ["node", "test.js"], inputs: ["part"] } as const;

  function checkout(): { root: string; write(file: string, text: string): void } {
    const root = scratchFolder();
    execFileSync("git", ["init", "--quiet", root]);
    const write = (file: string, text: string) => {
      mkdirSync(join(root, "part"), { recursive: true });
      writeFileSync(join(root, file), text);
    };
    write("part/code.ts", "one");
    write("other.ts", "one");
    return { root, write };
  }

  it("hold for every checkout with the same files, and for no other content", async () => {
    const folder = scratchFolder();
    const [first, second] = [checkout(), checkout()];
    const [here, there] = [new Passes(folder, first.root), new Passes(folder, second.root)];
    const digest = await here.digestOf(suite);
    assert.ok(digest);
    assert.equal(await here.find(digest), undefined);
    await here.remember(digest, 7);
    second.write("other.ts", "two");
    assert.equal(await there.digestOf(suite), digest);
    assert.equal(await there.find(digest), 7);
    second.write("part/code.ts", "two");
    assert.notEqual(await there.digestOf(suite), digest);
    second.write("part/code.ts", "one");
    second.write("part/new.ts", "");
    assert.notEqual(await there.digestOf(suite), digest);
  });

  it("are not used for a suite that names no files, or outside of a git repository", async () => {
    const folder = scratchFolder();
    assert.equal(await new Passes(folder, checkout().root).digestOf({ command: ["node"] }), undefined);
    assert.equal(await new Passes(folder, folder).digestOf(suite), undefined);
  });
});
