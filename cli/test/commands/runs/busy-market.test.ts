/** The command on a market whose only provider takes one run at a time. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import { until } from "../../../../oracle/test/until.ts";
import { MarketFixture } from "../../market-fixture.ts";

const market = new MarketFixture();

describe("a busy market", () => {
  market.attach({ slots: 1 });

  const order = async (name: string, command: string, ...more: string[]) => {
    const file = await market.write(`${name}.yaml`, `command: ${command}\ntemplate: batch\nduration: 1m\n`);
    return market.run(["run", file, "--to", join(market.stateDir, name), ...more]);
  };

  it("writes no task file for a GPU that no provider has", async () => {
    const script = await market.write("train.sh", "echo $lr");
    const taskFiles = async () => (await readdir(market.stateDir)).filter((name) => name.endsWith(".yaml"));
    const before = await taskFiles();
    for (const more of [[], ["--sweep", "lr=1,2"]]) {
      const { code, stderr } = await market.run(["run", script, "--gpu", "8x H100", ...more]);
      assert.equal(code, 1);
      assert.match(stderr, /The only provider on the market cannot run this task\./);
      assert.deepEqual(await taskFiles(), before);
    }
  });

  it("refuses a run at once, or lets it wait until the provider is free", async () => {
    const [go, to] = [join(market.stateDir, "go"), join(market.stateDir, "second")];
    const script = `touch ${go}.awaited; until [ -e ${go} ]; do sleep 0.1; done`;
    assert.equal((await order("first", script, "--detach")).code, 0);
    await until(() => existsSync(`${go}.awaited`));
    const refused = await order("second", "echo here");
    assert.equal(refused.code, 1);
    assert.match(refused.stdout, /^Test GPUs +all machines that fit are in use$/m);
    assert.match(refused.stderr, /cannot run this task now\..*`--wait` starts it/s);
    assert.equal((await market.run(["plan", join(market.stateDir, "second.yaml"), "--wait"])).code, 0);
    await using second = market.start(["run", `${to}.yaml`, "--to", to, "--wait"]);
    await second.until(/^› waiting for a free provider$/m);
    await market.write("go", "");
    await second.until(/^here$/m);
    assert.equal(await second.code, 0);
    await market.untilPhase("first", "ended");
  });

  it("refuses a metric without a direction before it orders a trial", async () => {
    const file = await market.task("unranked", "echo $lr");
    const refused = await market.run(["run", file, "--sweep", "lr=1,2", "--metric", "fitness", "--yes"]);
    assert.match(refused.stderr, /--metric fitness:max/);
    assert.doesNotMatch((await market.run(["list"])).stdout, /unranked/);
  });

  it("runs the trials of a sweep as there is room, and names the best", async () => {
    const script = `echo "{\\"step\\": 1, \\"loss\\": $LR}" > /output/metrics.jsonl`;
    const file = await market.task("tune", script, { env: ["LR"] });
    const to = join(market.stateDir, "tuned");
    const swept = await market.run(["run", file, "--sweep", "lr=0.3,0.1", "--to", to, "--yes"]);
    assert.equal(swept.code, 0, swept.stderr);
    assert.match(
      swept.stdout,
      /^TRIAL +lr +loss +COST +RESULT\ntune-2 +0\.1 +0\.1 +\S+ dUSD +succeeded\ntune-1 +0\.3 +0\.3 +\S+ dUSD +succeeded\n\nTotal: /m,
    );
    assert.match(swept.stdout, /^lr=0\.1 has the lowest loss\. Its result: .*tuned\/tune-2$/m);
    const runs = async () => (await market.run(["list", "--json"])).json<object[]>().length;
    const before = await runs();
    const again = await market.run(["run", file, "--sweep", "lr=0.3,0.1", "--to", to, "--yes", "--json"]);
    assert.deepEqual(again.json<{ best: { values: object } }>().best.values, { lr: "0.1" });
    assert.equal(await runs(), before, "a trial that has ended is not paid again");
    await rm(join(to, "tune-1"), { recursive: true });
    const other = await market.run([
      "run",
      file,
      "--sweep",
      "lr=0.3,0.1",
      "--env",
      "NEW=1",
      "--to",
      to,
      "--yes",
    ]);
    assert.match(other.stderr, /exists\s+already/);
    assert.equal(await runs(), before, "nor is any, if the folder of one is taken");
  });

  it("launches a failed trial again when the sweep is repeated, and keeps its earlier result", async () => {
    const file = await market.task(
      "crash",
      `echo '{"step": 1, "loss": '$lr} > /output/metrics.jsonl; exit 3`,
    );
    const sweep = () => market.run(["run", file, "--sweep", "lr=1", "--to", join(market.stateDir, "crash")]);
    assert.match((await sweep()).stdout, /failed with exit code 3/);
    const { code, stdout, stderr } = await sweep();
    assert.equal(code, 1);
    assert.match(stderr, /Starting over, after no success: crash-1 \(lr=1\)/);
    assert.equal((await readdir(join(market.stateDir, "crash", "earlier"))).length, 1);
    assert.match(
      stdout,
      /^next: dekuper logs crash-1.*\n +fix the cause, then\n +dekuper run .*--sweep lr=1/m,
    );
  });

  it("offers the flag that cures a failed sweep", async () => {
    const file = await market.task("unset", "echo 'go.sh: line 2: SEED: unbound variable'; exit $lr");
    const { stdout } = await market.run([
      "run",
      file,
      "--sweep",
      "lr=1",
      "--to",
      join(market.stateDir, "unset"),
    ]);
    assert.match(stdout, /^unset-1: The task has no variable SEED/m);
    assert.match(stdout, /dekuper run (?=.*--sweep lr=1).*--env SEED/);
  });
});
