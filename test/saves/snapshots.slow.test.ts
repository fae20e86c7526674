/** Snapshots, as a user meets them. */

import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { findSavedWork } from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { killWorker } from "../kit/faults.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD, smallTask, type TaskFields } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

reuseCommandProcesses();

const market = await TestMarket.open({ mode: "light", providers: 2 });
after(() => market[Symbol.asyncDispose]());

const start = (name: string, script: string, fields?: TaskFields) =>
  FollowedRun.start(market, {
    task: smallTask(name, "sh train.sh", { inputs: ["train.sh"], ...fields }),
    files: { "train.sh": script },
  });
const untilKind = (run: FollowedRun, kind: string) =>
  until(`a ${kind} snapshot`, async () => (await run.status()).snapshot?.kind === kind);

describe("a snapshot", { concurrency: true }, () => {
  it("comes with a result whose save was cut short, and a resumed run takes it", async () => {
    await using run = await start(
      "cut",
      `mkdir -p sft_epoch3; cd sft_epoch3
      [ -e model ] && exec echo found $(cat model optimizer "$CHECKPOINT_DIR/step")
      echo step 100; echo 100 whole | tee model optimizer >"$CHECKPOINT_DIR/step"; echo saved; ${HOLD}
      echo 200 whole | tee model >"$CHECKPOINT_DIR/step"; exec 3>optimizer; echo 200 >&3; echo saving; sleep 600`,
    );
    const { user } = run;
    await run.line(/^saved$/, 0);
    await until("a snapshot", async () => (await run.status()).checkpoint);
    await until(
      "its line",
      async () => /^snapshot +\d.* ago, .* step 100$/m.test(await user.run("show", "cut")),
      { intervalMs: 1_000 },
    );
    await user.release("cut");
    await run.line(/^saving$/, 0);
    await run.ask("stop");
    await run.line(/A save was cut short/, 0);
    await run.command.ended;
    assert.match(await user.run("show", "cut"), /A save was cut short/);
    const optimizers = ["output", "snapshot"].map((folder) =>
      user.read(`got/${folder}/sft_epoch3/optimizer`),
    );
    assert.deepEqual(optimizers, ["200\n", "100 whole\n"]);
    await run.ask("fetch", ["--newer", "--to", "newer"]);
    assert.equal(user.read("newer/checkpoint/step"), "200 whole\n");

    const { key } = run.consumer.session;
    const alone = await findSavedWork({
      key,
      run: await run.record(),
      output: await folderSink(user.path("got")),
    });
    assert.deepEqual(
      alone?.outputs[0]?.index.files.map(({ size }) => size),
      [10, 10],
      "also without the provider",
    );
    const next = user.task("next", "cat optimizer", { inputs: ["run://cut/sft_epoch3/optimizer"] });
    assert.match(await user.run("run", next, "--wait"), /^100 whole$/m);
    run.follow("--resume");
    assert.equal((await run.line(/^found/)).text, "found 100 whole 100 whole 100 whole");
  });

  it("at a commit has the files of all workers, and nothing later replaces it", async () => {
    await using run = await start(
      "commit",
      `[ $ATTEMPT = 2 ] && exec echo found $NODE_RANK: $(cat rows "$CHECKPOINT_DIR"/*)
      echo 1 | tee rows >"$CHECKPOINT_DIR/shard-$NODE_RANK"; echo saved $NODE_RANK; ${HOLD}
      dekuper-commit && echo 2 | tee rows >"$CHECKPOINT_DIR/shard-0"; sleep 10; echo later; sleep 600`,
      { workers: 2 },
    );
    for (const rank of [0, 1]) await run.line(new RegExp(`saved ${rank}$`), 0);
    await run.user.release("commit");
    await run.line(/later$/, 0);
    await untilKind(run, "commit");
    await killWorker(run.consumer, await run.record(), 1);
    for (const rank of [0, 1])
      assert.match((await run.line(new RegExp(`found ${rank}`), 0)).text, /: 1 1 1$/);
  });

  const stalling = `[ -e state ] && { echo found $(cat state); exec grep -q whole state; }
    echo 100 whole >state; echo saved; ${HOLD}; exec 3>state; echo 200 >&3; sleep 600`;
  const foundBy = (run: FollowedRun) => run.lines.flatMap(({ text }) => /^found (.*)/.exec(text)?.[1] ?? []);

  it("is forced during a stalled write, and a restart that fails with it falls back", async () => {
    await using run = await start("forced", stalling);
    await run.line(/^saved$/, 0);
    await untilKind(run, "preferred");
    await run.user.release("forced");
    await untilKind(run, "forced");
    await killWorker(run.consumer, await run.record(), 0);
    assert.match(await run.command.output(), /failed after a restart from a forced snapshot/);
    assert.deepEqual(foundBy(run), ["200", "100 whole"]);
    await run.ask("fetch", ["--newer", "--to", "newer"]);
    assert.equal(run.user.read("newer/output/state"), "200\n");
  });

  it("that is whole reaches the next provider, although a move cuts a stalled write short", async () => {
    await using run = await start("moved", stalling);
    await run.line(/^saved$/, 0);
    await untilKind(run, "preferred");
    await run.user.release("moved");
    await untilKind(run, "forced");
    await run.user.run("move", "moved", "--yes");
    await run.command.output();
    assert.equal(foundBy(run).at(-1), "100 whole");
  });

  it("takes its fallback along to a resumed run, which falls back only once", async () => {
    await using run = await start(
      "resumed",
      `[ -e notes ] && { echo found $(ls notes model 2>/dev/null); exit 3; }
      echo 1 >notes; echo saved; ${HOLD}; exec sh -c 'head -c 2000000 /dev/urandom >model; exit 1'`,
    );
    await run.line(/^saved$/, 0);
    await untilKind(run, "preferred");
    await run.user.release("resumed");
    await run.command.ended;
    run.follow("--resume");
    await run.command.ended;
    assert.deepEqual(foundBy(run), ["model notes", "notes"]);
  });
});
