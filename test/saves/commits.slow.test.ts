/** Commits and scratch data, as a user meets them. */
import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { evictWorker } from "../kit/faults.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { smallTask, type TaskFields } from "../kit/tasks.ts";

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
