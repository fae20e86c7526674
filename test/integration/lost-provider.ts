/** A provider loses its power while it has three runs. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { stopRun, watchRun } from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import type { Run } from "../../packages/client/src/model/run.ts";
import { loseProvider } from "../kit/faults.ts";
import type { TestMarket } from "../kit/market.ts";
import type { TrainingWatch } from "../kit/training-watch.ts";
import { assertOneCurve, startLockstep } from "./lockstep.ts";
import { countingProject } from "./resume.ts";

/** Seconds. A busy provider is safe: the client also needs eight unanswered questions, and no heartbeat meanwhile. */
const LOST_AFTER = 15;

/** `lost` must be the cheapest provider, so that it has worker 0. The market needs a third one. */
export function testLostProvider(network: TestMarket, lost: LocalProvider, other: LocalProvider): void {
  describe("when its provider is lost", { concurrency: true }, () => {
    const { market, links, key } = network.session;
    const project = countingProject("lost", { duration: "30m" });
    const path = join(project, "task.yaml");
    let alone: TrainingWatch;
    let across: TrainingWatch;
    /** A replacement can begin while the lost cluster is still being removed. */
    let linesAtLoss: Record<"alone" | "across", number>;
    let counting: Run;
    let output: Awaited<ReturnType<typeof folderSink>>;

    async function startCounting(): Promise<Run> {
      const run = await network.startFile(path, {}, [lost]);
      output = await folderSink(join(project, "got"));
      for await (const event of watchRun({ market, links, key, run, output }))
        if (event.kind === "output" && (await output.copy())?.shadowed.some(({ origin }) => origin?.work))
          break;
      return run;
    }

    before(async () => {
      const [one, another] = await Promise.all([network.consumer(), network.consumer()]);
      [alone, across, counting] = await Promise.all([
        startLockstep(one, [lost], { workers: "1-2", lostAfter: LOST_AFTER }),
        startLockstep(another, [lost, other], { lostAfter: LOST_AFTER }),
        startCounting(),
      ]);
      assert.equal(network.providerOf(across.run).name, lost.name);
      await alone.keptCheckpoint();
      linesAtLoss = { alone: alone.lines.length, across: across.lines.length };
      await loseProvider(network, lost);
    });
    after(() => {
      for (const watch of [alone, across]) watch?.[Symbol.dispose]();
    });

    it("a training goes on at another one from its last checkpoint, and has one loss curve", async () => {
      await alone.line(/^resuming at step \d+$/, linesAtLoss.alone);
      assert.notEqual(network.providerOf(alone.run).name, lost.name);
      await alone.progress();
      await assertOneCurve(alone);
    });

    it("a training at two providers goes on at a third one, from the state of the other", async () => {
      await across.line(/^rank 0 of 2 /, linesAtLoss.across);
      const [step, from] = [across.step, across.lines.length];
      await across.progress();
      assert.notEqual(network.providerOf(across.run).name, lost.name);
      assert.ok(across.earliestStep(from) >= step - 1, "at most the step that was under way is lost");
      await assertOneCurve(across);
    });

    it("a script that saves beside its code goes on at another one from this machine's copy", async () => {
      await market.stopLeases(counting.taskId);
      const task = await network.load(path, {}, { salt: counting.spec.salt });
      const run = await network.replace({ run: counting, task, output });
      assert.notEqual(network.providerOf(run).name, lost.name);
      await network.untilLogged(run, "1\n2 2 1 the run's\n"); // this client kept no checkpoint
      await stopRun({ market, links, run });
    });
  });
}
