/** Scripts that save on Ctrl-C or on a signal of their own, and commands that delete the archive that they have unpacked. */
import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { evictWorker } from "../kit/faults.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { smallTask } from "../kit/tasks.ts";

const market = await TestMarket.open({ mode: "light", providers: 2 });
after(() => market[Symbol.asyncDispose]());

/** Counts its starts, but saves the count only on SIGINT. */
const TRAIN = `count=$(($(cat count 2>/dev/null || echo 0) + 1))
trap 'echo $count >count; exit 0' INT
echo "start $count with $(cat rows)"; while :; do sleep 0.2; done`;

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

  it("include Slurm's early signal, which older nodes need not support", async () => {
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
    assert.ok(!spec.needs?.includes("signal"));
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
