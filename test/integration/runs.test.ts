/** Complete runs on a real chain and a real cluster, with failures in the middle. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { after, before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fetchCheckpoint, memorySink, newSpendingKey, placeOf, type Run, stopRun } from "@dekuper/client";
import { signalProcess } from "@dekuper/kubernetes/processes";
import type { Digest } from "@dekuper/protocol";
import { openSession } from "../../cli/src/session.ts";
import { podOf } from "../../devnet/market/src/demo/pod.ts";
import { fundAccounts } from "../../devnet/market/src/funding.ts";
import { download } from "../../packages/client/src/data/download.ts";
import { start } from "../lib/command-line.ts";
import { filesWith } from "../lib/leftovers.ts";
import { NetworkFixture } from "../lib/network-fixture.ts";

describe("a run on real Kubernetes", () => {
  let network: NetworkFixture;
  before(async () => {
    network = await NetworkFixture.open({ providers: 1 });
  });
  after(async () => {
    await network?.[Symbol.asyncDispose]();
  });

  /** Waits until the node's newest copy of a folder has a file with this text. */
  async function untilCopied(run: Run, folder: "output" | "checkpoint", path: string, text: string) {
    const { links, key } = network.session;
    const { node, taskId, index } = placeOf(run, 0, 1);
    const read = (name: Digest) => links.get(node, name);
    for (; ; await sleep(200)) {
      const { [folder]: copy, phase } = await links.ask(node, "status", { taskId, index });
      const sink = memorySink();
      if (copy) await download({ key, sink, bundles: new Map([[0, { bundle: copy.digest, read }]]) });
      await sink.commit();
      if (new TextDecoder().decode(sink.files.get(path)) === text) return;
      assert.notEqual(phase, "over", `the run is over, and ${path} has not come`);
    }
  }

  it("carries inputs in and output out, and costs the seconds that it ran", async () => {
    const { market, key } = network.session;
    const { address } = key.account;
    const before = await market.account(address);
    const run = await network.start({
      inputs: { "words.txt": "one two three\n" },
      script: "wc -w < /input/words.txt > /output/count; mkdir /output/d; echo x > /output/d/x; echo counted",
    });
    const { statement, output, log } = await network.result(run);
    assert.equal(statement.outcome, "Success");
    assert.deepEqual(Object.fromEntries(output), { count: "3\n", "d/x": "x\n" });
    assert.equal(log, "counted\n");
    const { paid, state } = await market.run(run.taskId);
    const after = await market.account(address);
    assert.equal(state, "completed");
    assert.ok(paid > 0n);
    assert.equal(after.free, before.free - paid);
    assert.equal(after.prepaid, before.prepaid);
  });

  it("leaves nothing readable on the node's disk: command, environment, inputs, output and log", async () => {
    const secret = `secret-${randomBytes(8).toString("hex")}`;
    const run = await network.start({
      inputs: { "data.txt": `${secret}-input\n` },
      script: `: ${secret}-script; cp /input/data.txt /output/data; echo "$MARK" > /output/env; echo ${secret}-log`,
      more: { env: { MARK: `${secret}-env` } },
    });
    const { output, log } = await network.result(run);
    assert.deepEqual([output.get("data"), output.get("env")], [`${secret}-input\n`, `${secret}-env\n`]);
    assert.equal(log, `${secret}-log\n`);
    const { nodeDir } = network.providerOf(run);
    for (const part of ["input", "env", "script", "log"])
      assert.deepEqual(await filesWith(nodeDir, `${secret}-${part}`), [], part);
  });

  it("survives kill -9 of the daemon: one pod, one result", async () => {
    const run = await network.start({
      script: "echo begun; until [ -e /output/go ]; do sleep 0.1; done; echo ended",
    });
    await network.untilLogged(run, "begun");
    const provider = network.providerOf(run);
    const before = await podOf(provider.kubeconfig, run.taskId);
    await network.crash(provider);
    await network.exec(run, ["true"]); // the daemon has found its pod again
    assert.deepEqual(await podOf(provider.kubeconfig, run.taskId), before);
    await network.exec(run, ["touch", "/output/go"]);
    const { log, statement } = await network.result(run);
    assert.equal(log, "begun\nended\n");
    assert.equal(statement.outcome, "Success");
  });

  it("keeps the output of a pod that is lost, ends its shell, and shows the restart", async () => {
    const run = await network.start({
      script:
        "echo $ATTEMPT >> /output/attempts; echo $ATTEMPT >> epochs; until [ -e /tmp/go ]; do sleep 0.1; done",
    });
    await untilCopied(run, "output", "epochs", "1\n");
    const { node, ...worker } = placeOf(run, 0, 1);
    const shell = await network.session.links.shell(node, { ...worker, command: ["sleep", "600"] });
    const ended = assert.rejects(shell.pieces().next(), { message: /its pod was replaced/ });
    await network.killWorker(run, 0);
    await ended;
    shell.close();
    await network.until(
      run,
      (event) =>
        event.kind === "status" && event.status.attempt === 2 && event.status.workers[0] === "running",
    );
    await network.exec(run, ["touch", "/tmp/go"]);
    const { output } = await network.result(run);
    const show = start("dekuper", ["show", run.taskId], { DEKUPER_STATE: network.state.dir });
    assert.equal(await show.ended, 0, show.stderr());
    assert.match(show.stdout(), /^restarts +1$/m);
    assert.deepEqual(Object.fromEntries(output), { attempts: "1\n2\n", epochs: "1\n2\n" });
  });

  it("keeps the whole copies of files that a stop leaves half-written", async () => {
    const run = await network.start({
      script: `echo whole | tee last.pt > /checkpoint/last.pt; until [ -e /tmp/go ]; do sleep 0.1; done
        exec 3> last.pt 4> /checkpoint/last.pt; echo half >&3; echo half >&4; echo saving; sleep 600`,
    });
    for (const folder of ["output", "checkpoint"] as const)
      await untilCopied(run, folder, "last.pt", "whole\n");
    await network.exec(run, ["touch", "/tmp/go"]);
    await network.untilLogged(run, "saving");
    const { market, links } = network.session;
    await stopRun({ market, links, run });
    const { output, log } = await network.result(run);
    assert.equal(output.get("last.pt"), "whole\n");
    assert.match(log, /last.pt was half-written/);
    await untilCopied(run, "checkpoint", "last.pt", "whole\n");
  });

  it("goes on while no RPC answers, and ends when one is back", async () => {
    const run = await network.start({ script: "echo begun; sleep 6; echo survived > /output/x" });
    await network.untilLogged(run, "begun");
    const { identity } = network.process("chain");
    signalProcess(identity.pid, "SIGSTOP");
    try {
      await sleep(10_000);
    } finally {
      signalProcess(identity.pid, "SIGCONT");
    }
    assert.equal((await network.result(run)).output.get("x"), "survived\n");
  });

  it("ends when the consumer stops it, and delivers what it has written", async () => {
    const { market, links } = network.session;
    const run = await network.start({
      script:
        "trap 'echo 7 > $CHECKPOINT_DIR/step; exit 0' TERM; echo begun > /output/x; echo begun; sleep 600",
    });
    await network.untilLogged(run, "begun");
    await stopRun({ market, links, run });
    const { statement, output } = await network.result(run);
    assert.equal(statement.outcome, "Stopped");
    const sink = memorySink();
    await fetchCheckpoint({ ...network.session, run, sink });
    assert.deepEqual([...sink.files.keys()], ["step"]);
    assert.equal(output.get("x"), "begun\n");
  });

  it("is handed over before the consumer's money runs out", async () => {
    const { network: local, accounts } = network.record;
    const key = newSpendingKey();
    const { address } = key.account;
    await fundAccounts(local, accounts.deployer, [{ to: address, ether: "1", dollars: 1 }]);
    const poor = await openSession(local, key, network.state.path("poor"));
    try {
      // Enough for a little more than the first hour of one vCPU.
      await poor.market.deposit(60_000n);
      const script = "echo begun > /output/x; echo begun; sleep 600";
      const run = await network.start({ script, resources: { duration: "6h" } }, poor);
      await network.untilLogged(run, "begun", poor);
      const { fundedUntil = 0 } = (await poor.market.lease(run.taskId)) ?? {};
      const { timestamp } = await poor.market.head();
      await network.pass(fundedUntil - Number(timestamp) - 300);
      const { statement, output } = await network.result(run, poor);
      assert.equal(statement.outcome, "OutOfMoney");
      assert.equal(output.get("x"), "begun\n");
    } finally {
      await poor.stop();
    }
  });
});
