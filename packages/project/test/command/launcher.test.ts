import { deepEqual, equal } from "node:assert/strict";
import { describe, it } from "node:test";
import { openFindings } from "../../../client/src/model/findings.ts";
import { kindsOf, prepared } from "../../../client/test/prepared.ts";
import { choosePythonLauncher } from "../../src/command/launcher.ts";

const PLAIN = "import torch\nmodel = torch.nn.Linear(1, 1).to('cuda:0')\n";
const DDP = `"""Start it with torchrun."""\nimport subprocess, torch\nif "RANK" in os.environ: dist.init_process_group("nccl")\ntorch.cuda.set_device(rank)\n`;
const TRAINER = "from transformers import (\n  Trainer,\n)\nTrainer(model).train()\n";
const SELF_STARTING = {
  Lightning: "import torch, lightning as L\nfrom transformers import AutoModel\nL.Trainer().fit(model)",
  "mp.spawn": `${DDP}mp.spawn(main, nprocs=8)`,
  device_map: `${TRAINER}load(device_map="auto")`,
  Ray: `${DDP}import ray\nray.init()`,
  notebook_launcher: "from accelerate import Accelerator\nAccelerator()\nnotebook_launcher(main)",
};

async function warningOf(fields: string, command: string, inputs: Record<string, string>) {
  const { warnings } = await prepared(`${fields}\ncommand: ${JSON.stringify(command)}`, { inputs });
  return warnings?.find(({ kind }) => ["idle-gpus", "separate-models"].includes(kind))?.message;
}

describe("a task with several GPUs or workers", () => {
  it("is stopped with a message that says what stays idle, if nothing starts its processes", async () => {
    equal(
      await warningOf("gpu: 8", "python3 train.py", { "train.py": DDP }),
      "command: without a launcher, it uses 1 of its 8 GPUs. Start the script with `torchrun`.",
    );
    equal(
      await warningOf("gpu: 2\nworkers: 4", "bash go.sh", {
        "go.sh": "cd a\nA=1 python -u b.py",
        "a/b.py": PLAIN,
      }),
      "command: without a launcher, it uses 1 of each worker's 2 GPUs, and the 4 workers do not train together. Order one GPU, or use DistributedDataParallel and `torchrun`.",
    );
    equal(
      await warningOf("gpu: 8\nworkers: 2", "uv run train.py | tee log", { "train.py": TRAINER }),
      "command: without a launcher, the 2 workers do not train together. Start the script with `torchrun`.",
    );
  });

  it("is stopped with a message that names dekuper.torch at several providers, unless its script imports that", async () => {
    const warningsOf = async (fields: string, script: string) =>
      (await prepared(`${fields}\ncommand: python3 a.py`, { inputs: { "a.py": script } })).warnings?.map(
        ({ message }) => message,
      );
    const separate =
      "command: the 2 providers train separate models. `dekuper.torch` joins them in two lines";
    deepEqual(await warningsOf("providers: 2", PLAIN), [`${separate}.`]);
    deepEqual(await warningsOf("providers: 2\ngpu: 8", DDP), [
      `${separate}, with \`torchrun\` for each provider's processes.`,
    ]);
    deepEqual(await warningsOf("providers: 2", `${PLAIN}import dekuper.torch`), []);
  });

  it("gets none if its command has a launcher, or starts a program that cannot be read", async () => {
    const inputs = { "train.py": DDP, "go.sh": "set -e\ntorchrun train.py" };
    for (const command of [
      "torchrun train.py",
      "python -m torch.distributed.run train.py",
      "accelerate launch train.py",
      "deepspeed train.py",
      "mpirun python3 train.py",
      "./go.sh",
      "python train.py && axolotl train a.yml",
      "python train.py && python -m vllm.entrypoints.api_server",
      "CUDA_VISIBLE_DEVICES=0 python train.py & CUDA_VISIBLE_DEVICES=1 python train.py; wait",
    ])
      equal(await warningOf("gpu: 2\nworkers: 2", command, inputs), undefined, command);
  });

  it("gets none if its script finds the GPUs or its rank by itself, or has no torch", async () => {
    const scripts = [
      ...Object.values(SELF_STARTING),
      TRAINER,
      `${PLAIN}model = torch.nn.DataParallel(model)`,
      `${PLAIN}teacher.to("cuda:1")`,
      `${PLAIN}import jax.numpy as jnp`,
      "import cupy",
    ];
    for (const script of scripts)
      equal(await warningOf("gpu: 2", "python3 train.py", { "train.py": script }), undefined, script);
    equal(await warningOf("workers: 2", "python3 a.py --part $NODE_RANK", { "a.py": PLAIN }), undefined);
    equal(await warningOf("gpu: 1", "python3 a.py", { "a.py": DDP }), undefined);
  });
});

describe("the starter of a script", () => {
  it("is torchrun if the script or a module of it can join a group", () => {
    const scripts = [
      PLAIN + DDP,
      TRAINER,
      "import transformers\ntransformers.Trainer()",
      "init_device_mesh('cuda')",
    ];
    for (const script of [...scripts, "from dekuper.torch import across"])
      equal(choosePythonLauncher(script, 2), "torchrun", script);
    deepEqual(
      [choosePythonLauncher(DDP, 1), choosePythonLauncher(TRAINER, 1), choosePythonLauncher(DDP, 0)],
      ["torchrun", "python3", "python3"],
    );
  });

  it("is Python if the script starts its own processes, or only mentions a group", () => {
    for (const script of [...Object.values(SELF_STARTING), `'''\ninit_process_group()\n'''\n${PLAIN}`])
      equal(choosePythonLauncher(script, 2), "python3", script);
  });
});

const kindsFor = async (command: string | readonly string[], more = "", inputs = {}): Promise<string[]> =>
  kindsOf(
    await prepared(`command: ${JSON.stringify(command)}\n${more}`, { inputs: { "a.py": DDP, ...inputs } }),
  );

it("idle GPUs are a question, and workers that train apart a refusal", async () => {
  const consequencesOf = async (fields: string): Promise<string[]> => {
    const { warnings = [] } = await prepared(`${fields}\ncommand: python3 a.py`, { inputs: { "a.py": DDP } });
    return openFindings(warnings).map(({ kind, consequence }) => `${kind}: ${consequence}`);
  };
  deepEqual(await consequencesOf("gpu: 2"), ["idle-gpus: ask"]);
  deepEqual(await consequencesOf("workers: 2"), ["separate-models: refuse"]);
});

describe("torchrun at several providers", () => {
  const two = "providers: 2";

  it("is stopped if it starts a group at each", async () => {
    for (const command of [
      ...[
        "torchrun a.py",
        "cd b && A=1 python -m torch.distributed.run a.py",
        ["torchrun", "a.py", "--nnodes", "2"],
      ],
      ...["torchrun --nproc-per-node $GPUS a.py", "torchrun --nnodes=1 a.py"],
    ])
      deepEqual(await kindsFor(command, two), ["separate-models"], JSON.stringify(command));
    deepEqual(await kindsFor("sh a.sh", two, { "a.sh": "torchrun a.py" }), ["separate-models"]);
    deepEqual(await kindsFor("torchrun a.py", "providers: any\nworkers: 4"), ["separate-models"]);
  });

  it("starts at one provider, or if its options or its script join the groups", async () => {
    deepEqual(await kindsFor("torchrun a.py", "workers: 2"), []);
    deepEqual(await kindsFor("torchrun /opt/app/fit.py", two), []);
    deepEqual(
      await kindsFor("torchrun --nnodes $NNODES --node-rank $NODE_RANK --master-addr $MASTER_ADDR a.py", two),
      [],
    );
    const inputs = { "a.py": "import torch, outer\n", "outer.py": 'os.environ["DEKUPER_PROVIDERS"]' };
    deepEqual(await kindsFor("torchrun a.py", two, inputs), []);
    for (const line of [
      "import dekuper.torch",
      "import os, torch.distributed as dist, dekuper.torch",
      "import os; from dekuper.torch import across",
      "from dekuper import run, torch as dt",
    ])
      deepEqual(await kindsFor("torchrun a.py", two, { "a.py": `${DDP}\n${line}\n` }), [], line);
    deepEqual(
      (await kindsFor("torchrun a.py", two, { "a.py": `${DDP}\n# later: import dekuper.torch\n` })).length,
      1,
    );
  });
});

it("torchrun's options for one machine are stopped on several workers, unless those divide the work", async () => {
  for (const option of ["--standalone", "--nnodes=1"]) {
    deepEqual(await kindsFor(`torchrun ${option} a.py`, "workers: 2"), ["separate-models"]);
    deepEqual(await kindsFor(`torchrun ${option} a.py`, "gpu: 2"), []);
    deepEqual(await kindsFor(`torchrun ${option} a.py --fold $NODE_RANK`, "workers: 2"), []);
    deepEqual(await kindsFor(`torchrun ${option} prepare.py; torchrun a.py`, "workers: 2"), []);
  }
});
