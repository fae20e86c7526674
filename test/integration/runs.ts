/** Complete runs on a real chain and a real cluster, with failures that concern only one run. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { it } from "node:test";
import { memorySink, stopRun } from "@dekuper/client";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { fetchCheckpoint } from "../../packages/client/src/lease/resume/fetch-checkpoint.ts";
import { locateWorker } from "../../packages/client/src/model/run.ts";
import { killWorker } from "../kit/faults.ts";
import { outputHere } from "../kit/in-process.ts";
import type { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { filesWith } from "../lib/leftovers.ts";
import { untilCopied } from "./copies.ts";

export function testRuns(network: TestMarket, provider: LocalProvider): void {
  const at = [provider];

  it("carries inputs in and output out, and costs the seconds that it ran", async () => {
    await using consumer = await network.consumer();
    const { market, key } = consumer.session;
    const { address } = key.account;
    const before = await market.account(address);
    const run = await consumer.start({
      at,
      inputs: { "words.txt": "one two three\n" },
      script: "wc -w < /input/words.txt > /output/count; mkdir /output/d; echo x > /output/d/x; echo counted",
    });
    const { statement, output, log } = await consumer.result(run);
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
    await using consumer = await network.consumer();
    const secret = `secret-${randomBytes(8).toString("hex")}`;
    const run = await consumer.start({
      at,
      inputs: { "data.txt": `${secret}-input\n` },
      script: `: ${secret}-script; cp /input/data.txt /output/data; echo "$MARK" > /output/env; echo ${secret}-log`,
      more: { env: { MARK: `${secret}-env` } },
    });
    const { output, log } = await consumer.result(run);
    assert.deepEqual([output.get("data"), output.get("env")], [`${secret}-input\n`, `${secret}-env\n`]);
    assert.equal(log, `${secret}-log\n`);
    for (const part of ["input", "env", "script", "log"])
      assert.deepEqual(await filesWith(provider.nodeDir, `${secret}-${part}`), [], part);
  });

  it("keeps the output of a pod that is lost, ends its shell, and shows the restart", async () => {
    await using consumer = await network.consumer();
    const run = await consumer.start({
      at,
      script: `echo $ATTEMPT >> /output/attempts; echo $ATTEMPT >> epochs; ${HOLD}`,
    });
    await untilCopied(consumer, run, "output", "epochs", "1\n");
    const { node, ...worker } = locateWorker(run, 0, 1);
    const shell = await consumer.session.links.shell(node, { ...worker, command: ["sleep", "600"] });
    const ended = assert.rejects(shell.pieces().next(), { message: /its pod was replaced/ });
    await killWorker(consumer, run, 0);
    await ended;
    shell.close();
    await consumer.until(
      run,
      (event) =>
        event.kind === "status" && event.status.attempt === 2 && event.status.workers[0] === "running",
    );
    await consumer.release(run);
    const { output } = await consumer.result(run);
    const shown = await until("`show` has the provider's answer", async () => {
      const text = await outputHere(consumer.user, "show", run.taskId);
      return /no answer from/.test(text) ? undefined : text;
    });
    assert.match(shown, /^restarts +1$/m);
    assert.deepEqual(Object.fromEntries(output), { attempts: "1\n2\n", epochs: "1\n2\n" });
  });

  it("delivers the files that a stop leaves half-written, and keeps the snapshot before them", async () => {
    await using consumer = await network.consumer();
    const run = await consumer.start({
      at,
      script: `echo whole | tee last.pt > /checkpoint/last.pt; ${HOLD}
        exec 3> last.pt 4> /checkpoint/last.pt; echo half >&3; echo half >&4; echo saving; sleep 600`,
    });
    for (const folder of ["output", "checkpoint"] as const)
      await untilCopied(consumer, run, folder, "last.pt", "whole\n");
    await consumer.release(run);
    await consumer.untilLogged(run, "saving");
    const { market, links } = consumer.session;
    await stopRun({ market, links, run });
    const { output, log } = await consumer.result(run);
    assert.equal(output.get("last.pt"), "half\n");
    assert.match(log, /last.pt was half-written/);
    for (const folder of ["output", "checkpoint"] as const)
      await untilCopied(consumer, run, folder, "last.pt", "whole\n");
  });

  it("ends when the consumer stops it, and delivers what it has written", async () => {
    await using consumer = await network.consumer();
    const { market, links } = consumer.session;
    const run = await consumer.start({
      at,
      script:
        "trap 'echo 7 > $CHECKPOINT_DIR/step; exit 0' TERM; echo begun > /output/x; echo begun; sleep 600",
    });
    await consumer.untilLogged(run, "begun");
    await stopRun({ market, links, run });
    const { statement, output } = await consumer.result(run);
    assert.equal(statement.outcome, "Stopped");
    const sink = memorySink();
    await fetchCheckpoint({ ...consumer.session, run, sink });
    assert.deepEqual([...sink.files.keys()], ["step"]);
    assert.equal(output.get("x"), "begun\n");
  });

  it("splits the files of examples/batch among its workers", async () => {
    await using consumer = await network.consumer();
    const { output } = await consumer.result(await consumer.startExample("batch", {}, at));
    const files = [
      "amsterdam.json",
      "cadiz.json",
      "essen.json",
      "worker-1/bergen.json",
      "worker-1/dublin.json",
    ];
    assert.deepEqual([...output.keys()].sort(), files);
    assert.deepEqual(JSON.parse(output.get("cadiz.json") ?? ""), { slope: 0.5, offset: 0 });
  });
}
