/** What is copied after the command's end, as a user meets it. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { findSavedWork } from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { GO, HOLD, smallTask, type TaskFields } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

reuseCommandProcesses();

const market = await TestMarket.open({ mode: "light", providers: 1 });
after(() => market[Symbol.asyncDispose]());

const start = (name: string, script: string, fields?: TaskFields) =>
  FollowedRun.start(market, {
    task: smallTask(name, "sh train.sh", { inputs: ["train.sh"], ...fields }),
    files: { "train.sh": script },
  });

const CHUNK_BYTES = 8 * 2 ** 20;
/** Saves a file whose copy takes long. It is sparse, with other bytes in each chunk. */
const saveChunks = (chunks: number): string => `cd $CHECKPOINT_DIR
  for n in $(seq ${chunks}); do printf $n | dd of=step-1 bs=8M seek=$n conv=notrunc 2>&-; done`;
const resources = { storage: "9Gi" };
const untilCopying = async (run: FollowedRun): Promise<void> => {
  await run.line(/^saved$/, 0);
  await until("a copy", async () => ((await run.status()).copiedBytes ?? 0) > CHUNK_BYTES);
};
const checkpointOf = async (run: FollowedRun): Promise<string[]> =>
  (await run.ask<{ files: { path: string }[] }>("fetch", ["--checkpoint", "--to", "saved"])).files.map(
    ({ path }) => path.replace(/.*\//, ""),
  );

describe("the copy that is in progress when the command ends", () => {
  const CHUNKS = 1_024;
  const REPLACE = "echo final >step-2; rm step-1";
  const ON_SIGNAL = `trap '${REPLACE}; exit 0' TERM; while :; do sleep 0.2; done`;
  const ends = [
    { end: "a success", script: `${HOLD}; ${REPLACE}`, outcome: "Success" },
    {
      end: "a failure, which restarts the command",
      script: `${HOLD}; ${REPLACE}; sleep 5; exit 1`,
      outcome: "NonZeroExit",
    },
    { end: "a stop", script: ON_SIGNAL, outcome: "Stopped" },
  ];
  for (const { end, script, outcome } of ends)
    it(`is interrupted after ${end}`, async () => {
      await using run = await start(
        "ends",
        `[ $ATTEMPT = 1 ] || exit 3; ${saveChunks(CHUNKS)}; echo saved; ${script}`,
        { resources },
      );
      await untilCopying(run);
      if (outcome === "Stopped") await run.ask("stop");
      else await run.user.release("ends");
      await run.command.ended;
      const { result, attempt, previousCheckpoint } = await run.status();
      assert.deepEqual([result?.statement.outcome, attempt], [outcome, outcome === "NonZeroExit" ? 2 : 1]);
      assert.equal(previousCheckpoint, undefined);
      assert.deepEqual(await checkpointOf(run), ["step-2"]);
    });

  it("is interrupted after a success if it is a volume's, which then has the final files", async () => {
    const stored = () => readdirSync(join(market.provider(0).nodeDir ?? "", "state/blobs/parts")).length;
    const fill = saveChunks(CHUNKS).replace("$CHECKPOINT_DIR", "/notes");
    const script = `ls /notes | sed 's/^/found /' | grep . && exit; ${fill}; echo saved; ${HOLD}; ${REPLACE}`;
    const before = stored();
    await using run = await start("notes", script, { resources, volumes: { notes: "/notes" } });
    await run.line(/^saved$/, 0);
    await until("the volume's copy", () => stored() > before + 16);
    await run.user.release("notes");
    await run.command.output();
    assert.ok(stored() < before + CHUNKS);
    assert.deepEqual((await run.user.run("run", "task.yaml")).match(/^found .*/gm), ["found step-2"]);
  });

  it("is completed if it is a commit", async () => {
    const script = `dekuper-commit; echo begun; ${HOLD}; ${saveChunks(25)}; dekuper-commit; ${REPLACE}`;
    await using run = await start("commit", script, { resources });
    await run.line(/^begun$/, 0);
    await until("the first commit", async () => (await run.status()).snapshot?.kind === "commit");
    await run.user.release("commit");
    await run.command.output();
    const status = await run.status();
    assert.ok((status.previousCheckpoint?.size ?? 0) > 24 * CHUNK_BYTES);
    assert.deepEqual(await checkpointOf(run), ["step-2"]);
  });

  it("is completed if the command is stopped in the middle of its next save", async () => {
    const script = `${saveChunks(48)}; echo saved; ${HOLD}; exec 3>step-2; echo half >&3; echo saving; sleep 600`;
    await using run = await start("cut", script, { resources });
    await untilCopying(run);
    const { node, taskId, index } = (await run.record()).leases[0] ?? assert.fail();
    await run.consumer.release(await run.record());
    await run.line(/^saving$/, 0);
    await run.consumer.session.links.ask(node, "stop", { taskId, index });
    await run.command.ended;
    assert.equal((await run.status()).newer?.kind, "cut");
    assert.deepEqual(await checkpointOf(run), ["step-1"]);
  });
});

describe("with `finalCheckpoint: skip`", { concurrency: true }, () => {
  const SKIP = { finalCheckpoint: "skip" };
  const save = (step: number): string => `echo ${step} | tee rows >$CHECKPOINT_DIR/state`;
  const RESUMED = `[ -e $CHECKPOINT_DIR/state ] && exec echo found $(cat $CHECKPOINT_DIR/state rows)`;
  const TWO_SAVES = `${RESUMED}; rm -f ${GO}; ${save(1)}; echo saved; ${HOLD}; ${save(2)}`;
  const finish = async (run: FollowedRun): Promise<string> => {
    await run.line(/^saved$/, 0);
    await until("a snapshot", async () => (await run.status()).checkpoint);
    await run.user.release(run.name);
    return run.command.output();
  };

  it("the result is from the end, and a resumed run gets only files of the snapshot before", async () => {
    await using run = await start("skips", TWO_SAVES, SKIP);
    const { user } = run;
    assert.match(await finish(run), /The final checkpoint was skipped/);
    assert.deepEqual([user.read("got/output/rows"), user.has("got/snapshot")], ["2\n", false]);
    assert.match(await user.run("show", "skips"), /^snapshot .* ago; the final checkpoint was skipped$/m);
    assert.match(
      await user.run("fetch", "skips", "--checkpoint", "--to", "saved"),
      /older than the\s+result/,
    );
    assert.equal(user.read("saved/output/state"), "1\n");

    const record = await run.record();
    const { key, links } = run.consumer.session;
    const sources = { key, run: record, output: await folderSink(user.path("got")) };
    const { checkpoint = assert.fail() } = await run.status();
    const copy = {
      newest: async () => checkpoint,
      read: (name: `0x${string}`) => links.get(record.leases[0]?.node ?? "0x", name),
    };
    const alone = await findSavedWork({ ...sources, checkpoints: () => copy as never });
    assert.deepEqual(
      [alone?.checkpoints[0]?.length, alone?.outputs, alone?.afterSkip],
      [1, [], "checkpoint"],
      "without the provider, the result does not join the checkpoint",
    );

    const next = user.task("next", "echo inherited $(cat rows)");
    assert.match(await user.run("run", next, "--after", "skips", "--wait"), /^inherited 2$/m);
    // The second time, it resumes a run that has taken no snapshot of its own.
    for (const _ of [1, 2]) {
      assert.match(await user.run("run", "task.yaml", "--resume", "--dry-run"), /That run skipped its final/);
      run.follow("--resume");
      assert.equal((await run.line(/^found/)).text, "found 1 1");
      await run.command.output();
    }
  });

  it("a run on a kept machine resumes from that snapshot too", async () => {
    await using run = await start("kept", TWO_SAVES, { ...SKIP, keep: "5m" });
    await finish(run);
    run.follow("--resume");
    assert.equal((await run.line(/^found/)).text, "found 1 1");
    await run.command.output();
  });

  it("a sweep counts its trials as done, and a volume has the files of their ends", async () => {
    const { user } = await market.consumer();
    const fields = { ...SKIP, volumes: { notes: "/notes" } };
    const file = user.task("grid", `${save(1)}; echo $A >/notes/$A; echo has $(ls /notes)`, fields);
    await user.run("run", file, "--sweep", "A=1,2");
    const { sweep } = JSON.parse(await user.run("plan", file, "--sweep", "A=1,2", "--json"));
    assert.deepEqual(
      sweep.trials.map(({ action }: { action: string }) => action),
      ["keep", "keep"],
    );
    assert.match(await user.run("run", file, "--env", "A=3", "--name", "later"), /^has 1 2 3$/m);
  });

  it("`--resume` says why there is nothing, if the only save came at the end", async () => {
    await using run = await start("once", save(1), SKIP);
    await run.command.output();
    assert.equal(run.user.read("got/output/rows"), "1\n");
    const plan = await run.user.run("run", "task.yaml", "--resume", "--dry-run", "--allow", "save-lost");
    assert.match(plan, /from the beginning\s+Run \w+ skipped its final checkpoint/);
  });

  for (const [when, script] of [
    ["after a failure", `[ $ATTEMPT = 1 ] && ${save(1)}; sleep 5; exit 1`],
    ["if the script has committed it", `${save(1)}; dekuper-commit`],
  ] as const)
    it(`the last checkpoint is still copied ${when}`, async () => {
      await using run = await start("copied", script, SKIP);
      await run.command.ended;
      assert.deepEqual(await checkpointOf(run), ["state"]);
      assert.equal((await run.status()).newer, undefined);
    });
});
