/** Third-party launchers and frameworks, with real torch. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { readTaskFile } from "@dekuper/client/node";
import { pythonPackages } from "../../scripts/python-programs.ts";
import { TestMarket } from "../kit/market.ts";
import { root } from "../lib/run-suite.ts";

describe("a third-party framework", { timeout: 1_800_000 }, () => {
  let network: TestMarket;
  before(async () => {
    network = await TestMarket.open({ providers: 2, images: ["busybox", "torch"] });
  });
  after(() => network?.[Symbol.asyncDispose]());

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
          resources: { memory: "2Gi", storage: "2Gi", duration: "30m" },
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

  it("Trainer and Lightning train one model with the callbacks of dekuper.torch", async () => {
    const tests = join(root, "packages/python/test");
    const site = pythonPackages("trainers", join(tests, "requirements.txt"));
    const run = await network.start({
      script: "export PYTHONPATH=$PWD/site:$PYTHONPATH; cd test; python3 -B -m unittest frameworks",
      resources: { memory: "3Gi", storage: "2Gi", duration: "30m" },
      more: { template: "pytorch", inputs: [tests, site] },
    });
    const { log, statement } = await network.result(run);
    assert.equal(statement.outcome, "Success", log);
  });

  it("Flower, hivemind and the example of torchft average over both providers", async () => {
    const frameworks = join(import.meta.dirname, "frameworks");
    const example = join(root, "examples/torchft");
    const { command, env } = await readTaskFile(join(example, "task.yaml"));
    const site = pythonPackages("frameworks", join(frameworks, "requirements.txt"));
    const run = await network.start({
      script: `. frameworks/run.sh\n${command}`,
      resources: { memory: "3Gi", storage: "2Gi", duration: "30m" },
      more: {
        template: "pytorch",
        providers: 2,
        inputs: [frameworks, site, join(example, "train.py")],
        env: { ...env, SYNCS: "3" },
      },
    });
    const { log, statement } = await network.result(run);
    assert.equal(statement.outcome, "Success", log);
    for (const wanted of [/^Flower: 1.5$/m, /^hivemind: 1.5$/m, /^sync 3 .* 2 providers$/m])
      assert.match(log, wanted);
  });
});
