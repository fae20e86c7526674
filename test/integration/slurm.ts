/** Slurm scripts, through the command. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { it } from "node:test";
import type { Incident } from "../../packages/client/src/model/incidents.ts";
import type { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { packagesFor } from "./trainer-packages.ts";

const SMALL = ["--cpu", "1", "--storage", "2Gi", "--wait", "--to", "got"];

// Lightning is uploaded, so it is imported in a way that does not make the setup install it.
const LIGHTNING = `import importlib, torch
L = importlib.import_module("lightning")
class Model(L.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(1, 1)
    def training_step(self, batch):
        return self.layer(batch).square().mean()
    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.1)
    def on_train_end(self):
        t, weights = self.trainer, set(self.all_gather(self.layer.weight).flatten().tolist())
        cluster = type(t.strategy.cluster_environment).__name__
        print(cluster, t.global_rank, t.node_rank, t.local_rank, t.world_size, "models", len(weights))
trainer = L.Trainer(accelerator="cpu", strategy="ddp", devices=2, num_nodes=2, max_epochs=1, logger=False, enable_progress_bar=False)
trainer.fit(Model(), torch.utils.data.DataLoader(torch.rand(8, 1)))
`;
const SUM = `import torch, torch.distributed as dist
dist.init_process_group("gloo")
total = torch.tensor(dist.get_rank() + 1)
dist.all_reduce(total)
print(f"sum {total.item()}")
dist.destroy_process_group()
`;

export function testSlurmScripts(network: TestMarket): void {
  it("a Slurm script starts Lightning, torchrun and mpirun on two nodes", async () => {
    const { user } = await network.consumer();
    const site = packagesFor("lightning");
    user.write({
      "train.py": LIGHTNING,
      "sum.py": SUM,
      "job.sbatch": `#!/bin/bash -l
#SBATCH --nodes=2 --ntasks-per-node=2 --mem=2G --time=20
set -euo pipefail
module load cuda
PYTHONPATH=$SLURM_SUBMIT_DIR/site srun -K python train.py
head=$(scontrol show hostnames $SLURM_JOB_NODELIST | head -n 1)
address=$(srun --nodes=1 --ntasks=1 -w $head hostname -i)
srun --ntasks-per-node=1 torchrun --nnodes $SLURM_NNODES --rdzv_id $SLURM_JOB_ID \\
  --rdzv_backend c10d --rdzv_endpoint $address:29400 sum.py
echo mpi $(mpirun --bind-to none hostname | sort)
`,
    });
    const { incidents } = await user.json("run", "job.sbatch", "--input", site, ...SMALL);
    const log = user.read("got/log");
    const ranks = log.match(/(?<=^SLURMEnvironment ).*(?= 4 models 1$)/gm)?.sort();
    assert.deepEqual(ranks, ["0 0 0", "1 0 1", "2 1 0", "3 1 1"], log);
    assert.equal(log.match(/^sum 3$/gm)?.length, 2, log);
    assert.match(log, /^mpi worker-0 worker-0 worker-1 worker-1$/m);
    assert.equal(incidents, undefined);
  });

  it("a Slurm script runs its array as a sweep, within the limit", async () => {
    const { user } = await network.consumer();
    user.write({
      "job.sh": `#SBATCH --array=2-6:4%1 --mem=128 -t 20\necho $1 $SLURM_ARRAY_TASK_ID of $SLURM_ARRAY_TASK_COUNT; absent
        [ $SLURM_ARRAY_TASK_ID = 6 ] || ${HOLD}`,
    });
    await user.run("run", "job.sh", "seed", "--slurm", "--detach", ...SMALL);
    await user.untilLogged("job-1", /seed 2 of 2/);
    assert.equal((await user.json("show", "job-2")).phase, "waiting");
    await user.release("job-1");
    const { trials } = await user.json<{ trials: { incidents: Incident[] }[] }>("attach", "job");
    assert.deepEqual(
      trials.map(({ incidents }) => incidents[0]?.kind),
      ["not-run", "not-run"],
    );
    assert.match(user.read("got/job-2/log"), /seed 6 of 2/);
  });

  it("a Slurm script's habits hold for its environment, its project's path, PYTHONPATH and $SCRATCH, and leave no trace in the result", async () => {
    const { user } = await network.consumer();
    user.write({
      "env/pyvenv.cfg": "",
      "lib/kit.py": "NAME = 'kit'",
      "my data/a.txt": "sample",
      "paths.json": JSON.stringify({
        data: `${user.project}/my data/a.txt`,
        model: `${user.project}/model.txt`,
      }),
      "train.py": `import json, os, kit
paths = json.load(open("paths.json"))
for path in paths["model"], os.environ["SCRATCH"] + "/metrics.txt":
    open(path, "w").write(kit.NAME + " " + open(paths["data"]).read())`,
      "job.sbatch": `#!/bin/bash
#SBATCH --mem=256 -t 20
set -e
source env/bin/activate
srun --gres-flags=allow-task-sharing env/bin/python train.py
mkdir $PROJECT/results; echo 0.93 | xargs echo >$PROJECT/results/score.txt`,
    });
    assert.match(await user.start("run", "job.sbatch", "--yes", ...SMALL).said(1), /reads \$PROJECT/);
    const said = await user
      .shell(
        `PYTHONPATH=$PWD/lib dekuper run job.sbatch --yes --allow env-not-passed ${SMALL.join(" ")} 2>&1`,
      )
      .output();
    assert.deepEqual(
      [user.read("got/output/model.txt"), user.read("got/output/scratch/metrics.txt")],
      ["kit sample", "kit sample"],
    );
    assert.deepEqual(readdirSync(user.path("got/output")).sort(), ["model.txt", "scratch"]);
    assert.equal(
      await user.shell("find got/private ! -type d").output(),
      "got/private/other/results/score.txt\n",
    );
    assert.equal(user.read("got/private/other/results/score.txt"), "0.93\n");
    assert.doesNotMatch(said, /cannot see|bin\/activate/);
    assert.doesNotMatch(user.read("got/log"), /does not come back/);
  });
}

/** The market needs two providers. */
export function testSlurmAfterMove(network: TestMarket): void {
  it("keeps a Slurm script's job id, and gives all nodes the save of rank 0, also after a resume", async () => {
    const { user } = await network.consumer();
    user.write({
      "job.sbatch":
        "#!/bin/sh\n#SBATCH -J moss -N2 --mem=128 -t 20\nmkdir -p $SLURM_JOB_ID\nsrun sh task.sh\n",
      "task.sh": `cd $SLURM_JOB_ID; saves=$(cat saves 2>/dev/null || echo 0)
        trap '[ $SLURM_PROCID = 0 ] && echo $((saves + 1)) >saves; exit 0' TERM
        echo task $SLURM_PROCID found $saves; [ $saves = 2 ] || ${HOLD}`,
    });
    const run = user.start("run", "job.sbatch", "--yes", ...SMALL);
    const untilFound = async (saves: number): Promise<void> => {
      for (const rank of [0, 1]) await run.until(new RegExp(`task ${rank} found ${saves}`));
    };
    await untilFound(0);
    await user.run("move", "moss");
    await untilFound(1);
    await user.run("stop", "moss");
    await run.ended;
    assert.match(await user.run("run", "job.sbatch", ...SMALL, "--resume"), /task 1 found 2/);
  });
}
