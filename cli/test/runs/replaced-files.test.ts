import assert from "node:assert/strict";
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, before, describe, it } from "node:test";
import type { SimulatedNode } from "../../../frontend/test/simulated-node.ts";
import { until } from "../../../oracle/test/until.ts";
import { MarketFixture } from "../market-fixture.ts";

const market = new MarketFixture();
const place = (name: string) => join(market.stateDir, name);
const read = (path: string) => readFile(place(path), "utf8");
/** Waits for the text, not for the file: a node may save a file that the script has opened and not yet written. */
const untilHome = (name: string, text: string) =>
  until(
    async () => (await read(`${name}/output/step`).catch(() => undefined)) === text,
    `${name} has ${text}`,
  );

/** Runs a script that notes its starts beside its code. Its first provider is lost once the note is at home. */
async function runAndLose(name: string, limits: object) {
  const go = place(`${name}.go`);
  const script = `{ [ -e ${go} ] && echo second || echo first; } >> step; until [ -e ${go} ]; do sleep 0.1; done`;
  const running = market.run(["run", await market.task(name, script, limits), "--to", place(name)]);
  await untilHome(name, "first\n");
  await market.write(`${name}.go`, "");
  return running;
}

describe("the files of a lost provider", () => {
  market.attach();
  afterEach(() => market.newConsumer());
  let broken: SimulatedNode;
  before(async () => {
    broken = await market.addNode("Cheap GPUs", 10_000n, { isBroken: true });
  });

  it("return at the next provider", async () => {
    const { code, stderr } = await runAndLose("restored", { budget: 1 });
    assert.equal(code, 0, stderr);
    assert.match(stderr, /^note: Test GPUs restores the saved files/m);
    assert.doesNotMatch(stderr, /from the (beginning|last checkpoint)/);
    assert.equal(await read("restored/output/step"), "first\nsecond\n");
  });

  it("include what was saved while this machine was off, if the node still has it", async () => {
    const go = place("off.go");
    // Each text arrives whole, so the node's next save is the one that has it.
    const [early, late] = [await market.write("early", "early\n"), await market.write("late", "late\n")];
    const script = `[ -e step ] && exec cat step; mv ${early} step; until [ -e ${go} ]; do sleep 0.1; done
      mv ${late} step; until [ -e ${go}2 ]; do sleep 0.1; done`;
    const args = ["run", await market.task("off", script, { budget: 1 }), "--to", place("off")];
    {
      await using _ = market.start(args);
      await untilHome("off", "early\n");
    }
    const before = broken.lastStatus()?.output?.digest;
    await market.write("off.go", "");
    await until(() => broken.lastStatus()?.output?.digest !== before);
    await market.write("off.go2", "");
    await until(() => broken.lastStatus()?.phase === "over");
    assert.match((await market.run(args)).stdout, /^late$/m);
  });

  it("can be fetched if the run has no result: from the node, and then from this machine", async () => {
    const args = [
      "run",
      await market.task("lost", `echo 1 > step; until [ -e ${place("go")} ]; do sleep 0.1; done`, {
        rate: "0.01 dUSD",
      }),
    ];
    {
      await using follower = market.start([...args, "--to", place("lost")]);
      await untilHome("lost", "1\n");
      await market.write("go", "");
      await follower.until(/is lost/);
    }
    await rm(place("lost"), { recursive: true });
    const { code, stdout, stderr } = await market.run(["fetch", "lost", "--to", place("one")]);
    assert.equal(code, 1, stderr);
    assert.match(stdout, /without a result.*No provider has signed/s);
    await broken.forget();
    const again = await market.run(["fetch", "lost", "--to", place("two"), "--json"]);
    assert.equal(again.json().isLastCopy, true);
    assert.deepEqual([await read("one/output/step"), await read("two/output/step")], ["1\n", "1\n"]);
  });
});
