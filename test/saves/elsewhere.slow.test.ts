/** Work that a script saves outside /output, in a folder of its own. */
import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { evictWorker } from "../kit/faults.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { smallTask } from "../kit/tasks.ts";

const market = await TestMarket.open({ mode: "light", providers: 2 });
after(() => market[Symbol.asyncDispose]());

/** Writes one part for each start. The folder is /results, also where pods are plain processes. */
const PARTS = `results=$DEKUPER_OUTPUT_DIR/../results; mkdir -p $results
part=$(($(cat $CHECKPOINT_DIR/part 2>/dev/null || echo 0) + 1))
echo $part >$results/part-$part; echo $part >$CHECKPOINT_DIR/part; dekuper-commit
echo "has" $(cat $results/*); [ $part = 4 ] || exec sleep 600`;

describe("files outside /output", () => {
  it("follow a run through an eviction, a move and a resume", async () => {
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
});
