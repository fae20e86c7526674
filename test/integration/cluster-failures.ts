/** Parts of one provider fail in the middle of a training. */

import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { podOf } from "../../devnet/market/src/demo/pod.ts";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { killComponent, killInPod, killWorker, restartDaemon, setSchedulable } from "../kit/faults.ts";
import type { TestMarket } from "../kit/market.ts";
import type { TrainingWatch } from "../kit/training-watch.ts";
import { assertOneCurve, startLockstep } from "./lockstep.ts";

/** No other test may use `provider` meanwhile. */
export function testClusterFailures(network: TestMarket, provider: LocalProvider): void {
  describe("a training that may go on with one of two workers", { concurrency: 1 }, () => {
    let watch: TrainingWatch;
    before(async () => {
      // The test kills the daemon for as long as the machine needs to start it again.
      watch = await startLockstep(network, [provider], { workers: "1-2", lostAfter: 3_600 });
    });
    after(() => watch?.[Symbol.dispose]());

    it("goes on without worker 0 while there is no machine for another, and takes it back", async () => {
      await setSchedulable(provider, false);
      await Promise.all([watch.line(/^rank 0 of 1 on worker-1$/), killWorker(network, watch.run, 0)]);
      await watch.progress();
      await Promise.all([watch.line(/^rank 0 of 2 on worker-0$/), setSchedulable(provider, true)]);
      await watch.progress();
    });

    it("goes on from its checkpoint after one of its processes is killed", async () => {
      const { podUid } = await podOf(provider.kubeconfig, watch.run.taskId, 1);
      await Promise.all([
        watch.line(/^resuming at step \d+$/),
        killInPod(podUid, /python3\0-u\0lockstep\.py\0/),
      ]);
      await watch.progress();
    });

    for (const [what, kill] of [
      ["the kubelet", () => killComponent(provider, "kubelet")],
      ["the API server", () => killComponent(provider, "kube-apiserver")],
    ] as const) {
      it(`goes on after ${what} is killed`, async () => {
        await kill();
        await watch.progress();
        await watch.newCheckpoints();
      });
    }

    it("goes on after kill -9 of the daemon, and so does another run: one pod, one result", async () => {
      const run = await network.start({
        script: "echo begun; until [ -e /output/go ]; do sleep 0.1; done; echo ended",
        resources: { duration: "30m" },
        at: [provider],
      });
      await network.untilLogged(run, "begun");
      const pod = await podOf(provider.kubeconfig, run.taskId);
      await restartDaemon(network, provider);
      await network.exec(run, ["true"]); // the daemon has found its pod again
      assert.deepEqual(await podOf(provider.kubeconfig, run.taskId), pod);
      await network.exec(run, ["touch", "/output/go"]);
      const { log, statement } = await network.result(run);
      assert.equal(log, "begun\nended\n");
      assert.equal(statement.outcome, "Success");
      await watch.progress();
      await watch.newCheckpoints();
    });

    it("has one loss curve after all that", () => assertOneCurve(watch));
  });
}
