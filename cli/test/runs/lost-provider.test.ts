import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, before, describe, it } from "node:test";
import { until } from "../../../oracle/test/until.ts";
import { startWebhook } from "../../../packages/client/test/webhook-server.ts";
import { askHere } from "../../../test/kit/in-process.ts";
import { MarketFixture } from "../market-fixture.ts";

const market = new MarketFixture();

describe("dekuper run, when a provider is lost", () => {
  market.attach();
  afterEach(() => market.newConsumer());
  before(() => market.addNode("Cheap GPUs", 10_000n, { isBroken: true }));

  it("goes on at another one, and brings the result into the same folder", async () => {
    const file = await market.task("x", "echo 42 > /output/answer", { budget: 1 });
    const to = join(market.stateDir, "result");
    const { code, stderr, stdout } = await market.run(["run", file, "--to", to, "--verbose"]);
    assert.equal(code, 0, stderr);
    assert.match(stderr, /^Launching on Cheap GPUs for 0\.01 dUSD an hour/m);
    assert.match(
      stderr,
      /^note: Cheap GPUs is lost\. The run continues from the beginning at another provider\.$/m,
    );
    assert.match(stdout, /^paid +0\.\d+ dUSD to Cheap GPUs and Test GPUs$/m);
    assert.equal(await readFile(join(to, "output", "answer"), "utf8"), "42\n");
    const runs = (await market.run(["list", "--json"])).json<{ state: string }[]>();
    assert.deepEqual(
      runs.map(({ state }) => state),
      ["completed"], // it is one run
    );
  });

  it("hires none at five times the price, and stops looking after `dekuper stop`", async () => {
    const args = [
      "run",
      await market.task("y", "true"),
      "--to",
      join(market.stateDir, "y"),
      "--detach",
      "--json",
    ];
    const { log } = (await market.run(args)).json<{ log: string }>();
    await until(async () => (await readFile(log, "utf8")).includes("looking for another provider"));
    assert.match((await market.run(["stop"])).stdout, /^y is stopped/);
    await until(async () => (await readFile(log, "utf8")).includes("Stopped."));
  });

  it("waits for money if it cannot pay another one, and goes on with the files that it has", async (t) => {
    const { got, url } = await startWebhook(t);
    const [go, to] = [join(market.stateDir, "go"), join(market.stateDir, "saves")];
    const script = `[ -e ${go} ] && exec touch /output/b; touch /output/a $CHECKPOINT_DIR/a; until [ -e ${go} ]; do sleep 0.1; done`;
    const args = ["run", await market.task("saves", script, { budget: 1, notify: url }), "--to", to];
    await using first = market.start(args);
    await until(
      () => globSync(["saves/output/a", "**/checkpoints/*/0/*.json"], { cwd: market.stateDir }).length > 1,
    );
    assert.equal((await market.run(["account", "withdraw", "all", "--yes"])).code, 0);
    await market.write("go", "");
    await first.until(/continues from the last checkpoint[\s\S]*Add money, and the run continues\./);
    assert.match((await market.run(["list"])).stdout, /^saves +0x\w+ +replacing /m);
    await market.run(["account", "deposit", "1", "--yes"]);
    assert.equal(await first.code, 0);
    assert.deepEqual(await readdir(join(to, "output")), ["a", "b"]);
    assert.deepEqual(
      got.map(({ event }) => event),
      ["money-short", "ended"],
    );
  });

  it("prices a sweep at the dearest provider that its trials may need", async () => {
    const { seen } = await askHere(["run", await market.task("three", "echo $lr"), "--sweep", "lr=1,2,3"], {
      stateDir: market.stateDir,
      answers: [[/Run 3 trials like this one\? \[y\/N\] $/, "n\r"]],
    });
    assert.match(seen, /^All 3 trials cost 0\.11 dUSD at most\.$/m);
  });
});
