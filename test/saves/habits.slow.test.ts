/** Scripts that save on Ctrl-C, on a signal of their own or outside /output, and commands that delete what they have unpacked. */

import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { evictWorker } from "../kit/faults.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { GO, smallTask } from "../kit/tasks.ts";

reuseCommandProcesses();

const market = await TestMarket.open({ mode: "light", providers: 2 });
after(() => market[Symbol.asyncDispose]());

/** Counts its starts, but saves the count only on SIGINT. */
const TRAIN = `count=$(($(cat count 2>/dev/null || echo 0) + 1))
trap 'echo $count >count; exit 0' INT
echo "start $count with $(cat rows)"; while :; do sleep 0.2; done`;

/** Writes one part for each start. The folder is /results, also where pods are plain processes. */
const PARTS = `results=$DEKUPER_OUTPUT_DIR/../results; mkdir -p $results
part=$(($(cat $CHECKPOINT_DIR/part 2>/dev/null || echo 0) + 1))
echo $part >$results/part-$part; echo $part >$CHECKPOINT_DIR/part; dekuper-commit
echo "has" $(cat $results/*); [ $part = 4 ] || exec sleep 600`;

describe("a script's habits", { concurrency: true }, () => {
  it("hold across an eviction, a move, a stop and a resume", async () => {
    await using run = await FollowedRun.start(market, {
      task: smallTask("unpack", "cat packed >rows && rm packed && sh train.sh | cat && echo evaluated", {
        inputs: ["train.sh", "packed"],
      }),
      files: { "train.sh": TRAIN, packed: "data" },
    });
    await run.line(/^start 1 with data$/, 0);
    await evictWorker(run.consumer, await run.record(), 0);
    await run.line(/^start 2 with data$/, 0);
    await run.ask("move", ["--yes"]);
    await run.line(/^start 3 with data$/, 0);
    await run.ask("stop", ["--yes"]);
    await run.command.ended;
    assert.equal(run.user.read("got/output/count"), "3\n");
    run.follow("--resume", "--to", "again");
    await run.line(/^start 4 with data$/, 0);
    assert.ok(!run.lines.some(({ text }) => text === "evaluated"));
  });

  it("include files outside /output, which follow a run through an eviction, a move and a resume", async () => {
    await using run = await FollowedRun.start(market, { task: smallTask("parts", PARTS) });
    await run.line(/^has 1$/, 0);
    await evictWorker(run.consumer, await run.record(), 0);
    await run.line(/^has 1 2$/, 0);
    await run.ask("move", ["--yes"]);
    await run.line(/^has 1 2 3$/, 0);
    await run.ask("stop", ["--yes"]);
    await run.command.ended;
    run.follow("--resume", "--to", "again");
    assert.equal(await run.command.ended, 0);
    for (const part of [1, 2, 3, 4])
      assert.equal(run.user.read(`again/private/other/results/part-${part}`), `${part}\n`);
  });

  it("include Slurm's early signal", async () => {
    const { user, session } = await market.consumer();
    user.write({
      "job.sbatch": `#!/bin/bash
#SBATCH --signal=B:USR1@30 --time=1 --mem=256M
trap 'echo saved >model; exit 0' USR1
sleep 600 & wait`,
    });
    const flags = ["--cpu", "1", "--storage", "1Gi", "--to", "got", "--yes", "--wait"];
    assert.notEqual(await user.start("run", "job.sbatch", ...flags).ended, 0);
    assert.equal(user.read("got/output/model"), "saved\n");
    const [{ spec } = assert.fail()] = await session.runs.all();
    assert.deepEqual(spec.signal, { name: "SIGUSR1", leadSeconds: 30, isForBatchShell: true });
  });

  it("are named as the cause if the command fails even with its deleted input", async () => {
    const { user } = await market.consumer();
    user.write({ packed: "data" });
    const task = user.task(
      "twice",
      "rm -f packed; [ -e model ] && cat packed; [ ! -e model ] && echo 1 >model",
      {
        inputs: ["packed"],
      },
    );
    await user.run("run", task, "--wait", "--signal", "INT");
    const resumed = user.start("run", task, "--resume", "--yes", "--wait");
    await resumed.until(/The command needs packed, which it had deleted/);
    assert.notEqual(await resumed.ended, 0);
  });
});

describe("a run's verdict", { concurrency: true }, () => {
  it("is a failure if a step fails before a pipe, but not before `head`", async () => {
    const { user } = await market.consumer();
    const task = user.task("piped", "yes | head -1; sh -c 'exit 3' | tee log; echo done");
    assert.equal(await user.start("run", task, "--yes", "--wait").ended, 3);
  });

  it("is a success only with the models that were saved elsewhere", async () => {
    const { user } = await market.consumer();
    // The second folder is /results, also where pods are plain processes.
    const script = `for to in .cache/run "$DEKUPER_OUTPUT_DIR/../results"; do
      mkdir -p "$to"; echo weights >"$to/model.pt"; done`;
    await user.run(
      "run",
      user.task("elsewhere", script, { inputs: ["elsewhere.yaml"] }),
      "--wait",
      "--to",
      "got",
    );
    for (const folder of ["input/.cache/run", "results"])
      assert.equal(user.read(`got/private/other/${folder}/model.pt`), "weights\n");
  });

  it("is incomplete if a line of a script could not run, and nothing follows it", async () => {
    const { user } = await market.consumer();
    user.write({ "job.sh": "pyhton train.py\necho done" });
    const run = user.start("run", user.task("typo", "sh job.sh", { inputs: ["job.sh"] }), "--yes", "--wait");
    await run.until(/The result is incomplete: line 1 of job\.sh could not run/);
    assert.equal(await run.ended, 1);
    assert.equal((await user.json<{ end: { kind: string } }>("show", "typo")).end.kind, "incomplete");
    const next = user.start("run", user.task("next", "true"), "--after", "typo", "--yes");
    await next.until(/did not succeed/);
    assert.notEqual(await next.ended, 0);
  });

  it("waits at a stop for a save that outlasts `grace`", async () => {
    const { user } = await market.consumer();
    const save = `cd $CHECKPOINT_DIR; until [ -e ${GO} ]; do head -c 300000 /dev/zero >>new; sleep 0.5; done; mv new last.pt; echo saved; exit`;
    const script = `trap '${save}' TERM; echo training; while :; do sleep 0.2; done`;
    const run = user.start("run", user.task("slow", script, { grace: "5s" }), "--yes", "--wait");
    await run.until(/^training$/m);
    const stop = user.start("stop", "slow");
    await run.until(/waiting for the command's save/);
    await user.release("slow");
    await run.until(/^saved$/m);
    assert.equal(await stop.ended, 0);
    await run.ended;
  });

  it("is reported by `stop` if a stalled save had to be killed", async () => {
    const { user } = await market.consumer();
    const save = "exec 3>$CHECKPOINT_DIR/last.pt; head -c 2000000 /dev/zero >&3; sleep 600";
    const script = `trap '${save}' TERM; echo training; while :; do sleep 0.2; done`;
    const run = user.start("run", user.task("stalled", script, { grace: "5s" }), "--yes", "--wait");
    await run.until(/^training$/m);
    const stop = user.start("stop", "stalled");
    await stop.until(/killed during its save/);
    assert.equal(await stop.ended, 1);
    await run.ended;
  });
});
