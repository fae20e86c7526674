/** Commits, scratch data and the saves that come with a result, as a user meets them. */

import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { evictWorker } from "../kit/faults.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD, smallTask, type TaskFields } from "../kit/tasks.ts";

reuseCommandProcesses();

const market = await TestMarket.open({ mode: "light", providers: 1 });
after(() => market[Symbol.asyncDispose]());

const start = (name: string, script: string, fields?: TaskFields) =>
  FollowedRun.start(market, {
    task: smallTask(name, "sh train.sh", { inputs: ["train.sh"], ...fields }),
    files: { "train.sh": script },
  });
const DATA = `\${TMPDIR:-/tmp}/data`;
const UNPACK = `mkdir ${DATA}; for n in 1 2 3; do head -c 9000000 /dev/urandom >${DATA}/$n; done`;

describe("a commit", { concurrency: true }, () => {
  it("is restored with its open file and its scratch data, although the command crashes right after it", async () => {
    await using run = await start(
      "crash",
      `cd $CHECKPOINT_DIR; [ $ATTEMPT = 2 ] && exec echo found $(head -c 4 db) $(ls ${DATA})
      yes 0000 | head -c 2000000 >db; exec 3<>db; ${UNPACK}
      for step in 1 2 3; do printf $step >&3; dekuper-commit; done
      printf 4 >&3; truncate -s 0 ${DATA}/1; rm ${DATA}/2; exit 1`,
    );
    assert.equal((await run.line(/^found/, 0)).text, "found 1230 1 2 3");
  });

  it("fails with the cause if the files exceed the output's limit", async () => {
    const script = "yes | head -c 3000000 >model; dekuper-commit || echo code $?; rm model";
    await using run = await start("large", script, { output: { maxSize: "1Mi" } });
    await run.line(/cannot be kept: .* 3 MiB to save, more than `output.maxSize` allows/, 0);
    await run.line(/^code 1$/, 0);
  });

  it("is followed by a save on SIGTERM, with all scratch data if the notice is long enough", async () => {
    await using run = await start(
      "evicted",
      `cd $CHECKPOINT_DIR; [ $ATTEMPT = 2 ] && exec echo found $(cat state) $(ls ${DATA})
      echo first >state; dekuper-commit; trap 'sleep 0.5; echo last >state; exit 143' TERM
      ${UNPACK}; echo ready; while :; do sleep 0.2; done`,
    );
    await run.line(/^ready$/, 0);
    await evictWorker(run.consumer, await run.record(), 0);
    assert.equal((await run.line(/^found/, 0)).text, "found last 1 2 3");
  });
});

it("a diverged run delivers its last save from before the NaN, and resumes from it", async () => {
  const { user } = await market.consumer();
  const command = `save() { echo $1 >model; echo $1 >$CHECKPOINT_DIR/weights; dekuper-commit; }
if [ -f model ]; then echo "resumed from $(cat model) and $(cat $CHECKPOINT_DIR/weights)"; exit; fi
save good; sleep 2; echo step 1 model_loss 0.5; echo trained; ${HOLD}
for step in 2 3 4; do echo step $step model_loss nan; done; save broken`;
  const file = user.task("fit", command);
  const run = user.start("run", file, "--yes", "--to", "result");
  await run.until(/^trained$/m);
  await user.release("fit");
  await run.output(1);
  assert.match(
    (run.stderr() + run.stdout()).replace(/\s+/g, " "),
    /diverged.*before the NaN is kept.*--resume/,
  );
  assert.deepEqual(
    [user.read("result/output/model"), user.read("result/snapshot/model")],
    ["broken\n", "good\n"],
  );
  assert.match(await user.run("run", file, "--yes", "--resume"), /resumed from good and good/);
});

const TRAINS = `cd $CHECKPOINT_DIR; [ -e latest ] && echo "found $(cat latest/model)" && ./load
mkdir -p step-$LR; echo "weights $LR" > step-$LR/model; ln -sfn $CHECKPOINT_DIR/step-$LR latest
printf '#!/bin/sh\\necho loaded\\n' > load; chmod +x load; echo "loss $LR" > /output/report; echo "step $LR loss 0.$LR"`;

it("a success's checkpoint is in its result folder, from which a variant resumes once the provider has none", async () => {
  const { user } = await market.consumer();
  const file = user.task("train", TRAINS);
  const launch = (rate: number, ...flags: string[]) =>
    user.run("run", file, "--yes", "--wait", "--env", `LR=${rate}`, "--to", "result", ...flags);
  assert.match(await launch(1), /^folder +result \(1 file in output\/, 2 files in checkpoint\/\)$/m);
  assert.equal(user.read("result/checkpoint/step-1/model"), "weights 1\n");
  assert.match(await user.run("verify", "result", "--strict"), /checkpoint\//);
  assert.doesNotMatch(await user.run("copies"), /CHECKPOINT OF/);

  const { taskId } = await user.json<{ taskId: string }>("show", "train");
  await user.otherMachine().run("delete", taskId, "--yes");
  assert.match(await launch(2, "--resume"), /^found weights 1\nloaded$/m);
  assert.deepEqual(
    [
      "checkpoint/step-2/model",
      "output/report",
      "earlier-1/checkpoint/step-1/model",
      "earlier-1/output/report",
    ].map((path) => user.read(`result/${path}`)),
    ["weights 2\n", "loss 2\n", "weights 1\n", "loss 1\n"],
  );
  const first = await user.json<{ folder: string }>("show", taskId);
  assert.equal(first.folder, user.path("result/earlier-1"));
  assert.match(await user.run("show", "train", "--csv"), /^1,.*0\.1$.*^2,.*0\.2$/ms);
  assert.doesNotMatch(await user.run("repeat", "result/earlier-1", "--dry-run"), /LR=2/);
  await user.run("fetch", taskId, "--checkpoint", "--to", "base");
  assert.equal(user.read("base/output/step-1/model"), "weights 1\n");
});
