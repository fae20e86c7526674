/** Checks with real agents that what a run has finished outlives its provider's copy. */
import assert from "node:assert/strict";
import { after, it } from "node:test";
import { TestMarket } from "../kit/market.ts";

const network = await TestMarket.open({ mode: "light", providers: 1 });
after(() => network[Symbol.asyncDispose]());

const TRAINS = `cd $CHECKPOINT_DIR; [ -e latest ] && echo "found $(cat latest/model)" && ./load
mkdir -p step-$LR; echo "weights $LR" > step-$LR/model; ln -sfn $CHECKPOINT_DIR/step-$LR latest
printf '#!/bin/sh\\necho loaded\\n' > load; chmod +x load; echo "loss $LR" > /output/report; echo "step $LR loss 0.$LR"`;

it("a success's checkpoint is in its result folder, from which a variant resumes once the provider has none", async () => {
  const { user } = await network.consumer();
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

it("`status` and `list` name the day on which a volume expires, also after its run's deletion", async () => {
  const { user } = await network.consumer();
  await user.run(
    "run",
    user.task("fill", "echo rows > /data/rows", { volumes: { data: "/data" } }),
    "--yes",
    "--wait",
  );
  await user.run("delete", "fill", "--yes");
  for (const command of ["status", "list"])
    assert.match(
      await user.run(command),
      /A volume expires unless a run uses it:\ndata of \S+, kept until \d{4}-/,
    );
});
