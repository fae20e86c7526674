/** The examples and other launchers with real torch, and losses in the middle of a training. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { type Run, stopRun } from "@dekuper/client";
import { METRICS_FILE, type MetricPoint, readMetrics } from "@dekuper/protocol";
import { podOf } from "../../devnet/market/src/demo/pod.ts";
import { killComponent, killInPod, loseCluster, setRoom } from "../lib/disasters.ts";
import { NetworkFixture, type TestResult } from "../lib/network-fixture.ts";
import { TrainingWatch } from "../lib/training-watch.ts";

describe("a task with real torch", { timeout: 1_200_000 }, () => {
  let network: NetworkFixture;
  before(async () => {
    network = await NetworkFixture.open({ providers: 2, images: ["busybox", "torch"] });
  });
  after(async () => {
    await network?.[Symbol.asyncDispose]();
  });

  it("train-ddp has the same loss on four workers as on one, within rounding", async () => {
    const [alone = [], four = []] = await Promise.all(
      [1, 4].map(async (workers) =>
        lossOf(await network.result(await network.startExample("train-ddp", { workers }))),
      ),
    );
    assert.equal(four.length, 20);
    assertClose(four, alone);
    assert.ok((four[19]?.value ?? 1) < (four[0]?.value ?? 0) / 4, "it learns");
  });

  it("fine-tune goes on from its checkpoint after its pod is killed", async () => {
    const run = await network.startExample("fine-tune", { env: { OMP_NUM_THREADS: "1", STEPS: "500" } });
    await untilCheckpoint(network, run);
    await network.killWorker(run, 0);
    const result = await network.result(run);
    assert.match(result.log, /^going on at step \d+$/m);
    assert.deepEqual(
      lossOf(result).map(({ step }) => step),
      Array.from({ length: 50 }, (_, index) => 10 * (index + 1)),
    );
  });

  it("batch splits its files among the workers", async () => {
    const { output } = await network.result(await network.startExample("batch"));
    const files = [
      "amsterdam.json",
      "cadiz.json",
      "essen.json",
      "worker-1/bergen.json",
      "worker-1/dublin.json",
    ];
    assert.deepEqual([...output.keys()].sort(), files);
    assert.deepEqual(JSON.parse(output.get("cadiz.json") ?? ""), { slope: 0.5, offset: 0 });
  });

  describe("on two workers", () => {
    /** Prints the sum of the processes' ranks, counted from 1. Accelerate finds the others with each launcher. */
    const inputs = {
      "sum.py": `import torch
from accelerate import Accelerator
a = Accelerator()
total = a.reduce(torch.tensor([float(a.process_index + 1)]), "sum")
if a.process_index == 0: print(a.num_processes, "processes,", int(total), "in all")
`,
      "job.py": `import os, ray, time
ray.init(address="auto")
while len(ray.nodes()) < 2: time.sleep(0.2)
@ray.remote(num_cpus=1, scheduling_strategy="SPREAD")
def place():
    time.sleep(1)
    return os.uname().nodename
print("tasks ran on", *sorted(set(ray.get([place.remote() for _ in range(4)]))))
`,
    };
    for (const [launcher, script, wanted] of [
      [
        "accelerate launch",
        `accelerate launch --multi_gpu --num_machines $NNODES --machine_rank $NODE_RANK \\
          --num_processes $((NNODES * PET_NPROC_PER_NODE)) \\
          --main_process_ip $MASTER_ADDR --main_process_port $MASTER_PORT sum.py`,
        /^2 processes, 3 in all$/m,
      ],
      ["mpirun", "test $NODE_RANK != 0 || mpirun python3 sum.py", /^2 processes, 3 in all$/m],
      [
        "a Ray cluster",
        `if [ $NODE_RANK = 0 ]; then ray start --head --port 6379 && python3 job.py
        else until ray start --address $MASTER_ADDR:6379; do sleep 1; done; fi`,
        /^tasks ran on worker-0 worker-1$/m,
      ],
    ] as const) {
      it(`${launcher} reaches both`, async () => {
        const run = await network.start({
          script,
          inputs,
          resources: { memory: "2Gi", storage: "2Gi" },
          // Ray gives its own parts 30 seconds to start, which is little on a busy machine.
          more: {
            template: "pytorch",
            workers: 2,
            env: { OMP_NUM_THREADS: "1", RAY_agent_register_timeout_ms: "300000" },
          },
        });
        const { log, statement } = await network.result(run);
        assert.match(log, wanted);
        assert.equal(statement.outcome, "Success", log);
      });
    }
  });

  describe("a training that may go on with one of two workers", () => {
    let run: Run;
    let watch: TrainingWatch;
    before(async () => {
      watch = await TrainingWatch.start(network, "train-ddp", { workers: "1-2" }, 60);
      run = watch.run;
      await watch.progress();
      await untilCheckpoint(network, run);
    });
    after(() => watch?.[Symbol.dispose]());
    const provider = () => network.providerOf(run);
    const podUid = async (rank: number) =>
      (await podOf(provider().kubeconfig, run.leases[0]?.taskId ?? "0x", rank)).podUid;

    it("goes on without worker 0 while there is no machine for another, and takes it back", async () => {
      await setRoom(provider(), false);
      await network.killWorker(run, 0);
      await watch.line(/^rank 0 of 1 on worker-1$/);
      await watch.progress();
      await setRoom(provider(), true);
      await watch.line(/^rank 0 of 2 on worker-0$/);
      await watch.progress();
    });

    for (const [what, kill] of [
      ["a process of the training", async () => killInPod(await podUid(1), /python3\0-u\0train\.py\0/)],
      ["the kubelet", () => killComponent(provider(), "kubelet")],
      ["the daemon", () => network.crash(provider())],
      ["the API server", () => killComponent(provider(), "kube-apiserver")],
    ] as const) {
      it(`goes on after ${what} is killed`, async () => {
        const restarted = what.startsWith("a process") && watch.line(/^going on at step \d+$/);
        await kill();
        await restarted;
        // The first new step may have been on its way before the kill.
        for (const _ of [1, 2, 3]) await watch.progress();
      });
    }

    it("goes on at another provider from its last checkpoint when its own is lost", async () => {
      const lost = provider();
      await network.killDaemon(lost);
      await loseCluster(lost);
      await watch.until("replacement", () => watch.run !== run);
      run = watch.run;
      assert.notEqual(provider().name, lost.name);
      await watch.line(/^going on at step \d+$/);
      await watch.progress();
    });

    it("has one loss curve after all that", async () => {
      const { market, links } = network.session;
      await stopRun({ market, links, run });
      const { statement, output } = await network.result(run);
      assert.equal(statement.outcome, "Stopped");
      const steps = readMetrics(output.get(METRICS_FILE) ?? "").get("loss") ?? [];
      assert.ok(
        steps.every(({ step }, index) => step === 10 * (index + 1)),
        "no step is missing",
      );
      const repeated = watch.repeated();
      assert.ok(repeated.length > 0);
      for (const { step, losses } of repeated)
        assert.ok(Math.max(...losses) - Math.min(...losses) < 0.001, `step ${step}: ${losses.join(" and ")}`);
    });
  });
});

/** Waits until the node has a checkpoint of the run. */
async function untilCheckpoint(network: NetworkFixture, run: Run): Promise<void> {
  await network.until(run, (event) => event.kind === "status" && event.status.checkpoint !== undefined);
}

function lossOf({ statement, output, log }: TestResult): readonly MetricPoint[] {
  assert.equal(statement.outcome, "Success", log);
  return readMetrics(output.get(METRICS_FILE) ?? "").get("loss") ?? [];
}

function assertClose(got: readonly MetricPoint[], expected: readonly MetricPoint[]): void {
  const stepsOf = (points: readonly MetricPoint[]) => points.map(({ step }) => step);
  assert.deepEqual(stepsOf(got), stepsOf(expected));
  for (const [index, { step, value }] of got.entries())
    assert.ok(Math.abs(value - (expected[index]?.value ?? 0)) < 0.00001, `step ${step}: ${value}`);
}
