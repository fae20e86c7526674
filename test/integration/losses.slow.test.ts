/** What runs keep when a pod or a provider is lost. `light-market.test.ts` has the plain replacements. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { stopRun, watchRun } from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { freeze, killWorker, loseProvider } from "../kit/faults.ts";
import type { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { sharingFault } from "../kit/shared-fault.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { aTraining, COPIED, managedBy, type Shown, UNDISTURBED } from "../managed/training.ts";
import { assertKept, atEpoch52 } from "./earlier-saves.ts";
import { countingProject } from "./resume.ts";
import { SHOW, VolumeUser } from "./volume-user.ts";

reuseCommandProcesses();
const network = await TestMarket.open({ mode: "light", providers: 3, images: ["busybox", "dekuper"] });
after(() => network[Symbol.asyncDispose]());

const othersThan = ({ name }: LocalProvider) =>
  network.record.providers.filter((one) => one.name !== name) as [LocalProvider, LocalProvider];

it("the save of a script that starts from zero outlives a lost pod, and a run can go on from it", async () => {
  await using run = await atEpoch52(network, "lost-pod");
  await killWorker(network, await run.record(), 0);
  await assertKept(run);
  const from = run.lines.length;
  run.follow("--resume", "--earlier");
  assert.equal((await run.line(/^found/, from)).text, "found epoch 52 epoch 52");
});

it("a run with a volume is replaced when its provider hangs, and the volume gets the files of both when that returns", async () => {
  const user = new VolumeUser(await network.consumer());
  const run = user.start("train", undefined, `${SHOW}; mktemp -p . >/dev/null; echo holding; ${HOLD}`);
  await run.until(/^holding$/m);
  await user.untilSaved();
  const lost = network.providerOf((await user.consumer.session.runs.all())[0] ?? assert.fail());
  {
    using _ = freeze(network, lost);
    await run.until(/^holding$.*^holding$/ms);
    assert.match(
      (await user.release("train", run)).replace(/\s+/g, " "),
      /data was last at .* So it begins empty/,
    );
  }
  await until("the lost provider answers", async () => (await user.copies()).length === 2);
  assert.match(await user.look(othersThan(lost)[0]), /^tmp\S+ tmp\S+$/);
});

describe("when a provider is lost", { concurrency: true }, () => {
  let moved: FollowedRun;
  let lost: LocalProvider;
  before(async () => {
    moved = await atEpoch52(network, "moved");
    lost = await moved.provider();
  });
  const itAfterLoss = sharingFault(() => loseProvider(network, lost));

  itAfterLoss(
    "a script that has moved away and started from zero still has its earlier save",
    async (strike) => {
      await moved.ask("move");
      await assertKept(moved, strike);
    },
  );

  itAfterLoss("a script that saves beside its code goes on from this machine's copy", async (strike) => {
    const consumer = await network.consumer();
    const { market, links, key } = consumer.session;
    const path = join(countingProject("lost", { duration: "30m" }), "task.yaml");
    const first = await consumer.startFile(path, {}, [lost]);
    const output = await folderSink(consumer.user.path("got"));
    for await (const event of watchRun({ market, links, key, run: first, output }))
      if (event.kind === "output" && (await output.copy())?.shadowed.some(({ origin }) => origin?.work))
        break;
    await strike();
    await market.stopLeases(first.taskId);
    const task = await consumer.load(path, {}, { salt: first.spec.salt });
    const run = await consumer.replace({ run: first, task, output });
    assert.notEqual(consumer.providerOf(run).name, lost.name);
    await consumer.untilLogged(run, "1\n2 2 1 the run's\n"); // this client kept no checkpoint
    await stopRun({ market, links, run });
  });

  itAfterLoss(
    "a managed run that finds no other leaves its checkpoint with the controller, for --resume",
    async (strike) => {
      const [trusted, spare] = othersThan(lost);
      const { user, path, when, untilControllerEnds } = await aTraining(network, "stranded", {
        env: { HOLD: "1" },
      });
      await user.json("run", path, ...managedBy(trusted), "--detach", "--only", lost.operator.address);
      await user.untilLogged((await user.json<Shown>("show")).controller.taskId, COPIED);
      await strike();
      await when("the search", ({ phase }) => phase === "replacing");
      await user.json("stop", "stranded");
      await untilControllerEnds();
      assert.match(
        await user.run("run", path, "--resume", "--only", spare.operator.address, "--to", "got"),
        /begins at step [1-9]/,
      );
      assert.equal(user.read("got/output/weights"), UNDISTURBED);
    },
  );

  itAfterLoss(
    "a run whose controller was there goes on, and the user's next command takes it over and says so",
    async (strike) => {
      const { user, path, when, funds } = await aTraining(network, "orphan", { env: { HOLD: "1" } });
      const before = await funds();
      await user.json("run", path, ...managedBy(lost), "--detach", "--to", user.path("got"));
      await user.untilLogged("orphan", /step 10/);
      await strike();
      const list = user.start("list");
      assert.equal(await list.ended, 0);
      assert.match(
        list.stderr().replace(/\s+/g, " "),
        /The controller of orphan is gone\. This machine takes the run over/,
      );
      const { phase, controller, supervisor } = await user.json<Shown>("show", "orphan");
      assert.deepEqual([phase, controller.isGone, typeof supervisor], ["running", true, "number"]);
      await user.release("orphan");
      const { cost } = await when("its end", (run) => run.phase === "ended" && run.supervisor === null);
      assert.equal(user.read("got/output/weights"), UNDISTURBED);
      assert.equal(before - (await funds()), BigInt(cost));
    },
  );
});
