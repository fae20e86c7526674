/** Third-party launchers and frameworks, and the example of `dekuper.torch`, with real torch on real pods. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { after, it } from "node:test";
import { readTaskFile } from "@dekuper/client/node";
import { pythonPackages } from "../../scripts/python-programs.ts";
import { TestMarket } from "../kit/market.ts";
import { sized } from "../kit/sizes.ts";

const network = await TestMarket.open({ providers: 2, images: ["torch"] });
after(() => network[Symbol.asyncDispose]());

/** Prints the sum of the processes' ranks, counted from 1. Accelerate finds the others with each launcher. */
const SUM = `import sys, torch
from accelerate import Accelerator
a = Accelerator()
total = a.reduce(torch.tensor([float(a.process_index + 1)]), "sum")
if a.process_index == 0: print(f"{sys.argv[1]}: {a.num_processes} processes, {int(total)} in all")
`;
const RAY_JOB = `import os, ray, time
ray.init(address="auto")
while len(ray.nodes()) < 2: time.sleep(0.2)
@ray.remote(num_cpus=1, scheduling_strategy="SPREAD")
def place():
    time.sleep(1)
    return os.uname().nodename
print("tasks ran on", *sorted(set(ray.get([place.remote() for _ in range(4)]))))
`;
/** The second worker's command ends first, and its pod must still serve `mpirun` and Ray. */
const LAUNCHERS = `set -e
accelerate launch --multi_gpu --num_machines $NNODES --machine_rank $NODE_RANK \\
  --num_processes $((NNODES * PET_NPROC_PER_NODE)) \\
  --main_process_ip $MASTER_ADDR --main_process_port $MASTER_PORT sum.py accelerate
if [ $NODE_RANK = 0 ]; then
  mpirun python3 sum.py mpirun
  ray start --head --port 6379
  python3 job.py
else
  until python3 -c 'import socket; socket.create_connection(("worker-0", 6379))' 2>/dev/null; do sleep 1; done
  until ray start --address $MASTER_ADDR:6379; do sleep 1; done
fi`;

it("accelerate launch, mpirun and a Ray cluster reach both workers", async () => {
  const run = await network.start({
    script: LAUNCHERS,
    inputs: { "sum.py": SUM, "job.py": RAY_JOB },
    resources: { memory: "2Gi", storage: "2Gi", duration: "30m" },
    // Ray gives its own parts 30 seconds to start, which is little on a busy machine.
    more: {
      template: "pytorch",
      workers: 2,
      env: { OMP_NUM_THREADS: "1", RAY_agent_register_timeout_ms: "300000" },
    },
  });
  const { log, statement } = await network.result(run);
  assert.match(log, /^accelerate: 2 processes, 3 in all$/m);
  assert.match(log, /^mpirun: 2 processes, 3 in all$/m);
  assert.match(log, /^tasks ran on worker-0 worker-1$/m);
  assert.equal(statement.outcome, "Success", log);
});

it("Flower, hivemind and the example of torchft average over both providers", async () => {
  const frameworks = join(import.meta.dirname, "frameworks");
  const example = join(import.meta.dirname, "../../examples/torchft");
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

it("examples/train-across trains one model with two workers at each provider", async () => {
  const { user } = await network.consumer();
  const steps = sized(100, 500);
  const task = join(import.meta.dirname, "../../examples/train-across/task.yaml");
  const log = await user.run("run", task, "--env", `STEPS=${steps}`, "--to", "got");
  const [first = [], second = []] = ["", "worker-2/"].map((worker) =>
    user
      .read(`got/output/${worker}metrics.jsonl`)
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line)),
  );
  assert.deepEqual(second.at(-1), { step: steps, loss: first.at(-1).loss }, log);
  assert.ok(first.at(-1).loss < first[0].loss - 1, log);
});
