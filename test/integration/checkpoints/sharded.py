"""Saves sharded checkpoints continuously, both by overwriting one folder and into numbered folders.

Every weight is set to the step number, which reveals a checkpoint that mixes files from different steps.
"""

import os
import shutil
import time
from pathlib import Path

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.tensor import DTensor, Shard

CHECKPOINT_DIR = Path(os.environ["CHECKPOINT_DIR"])

dist.init_process_group("gloo")
mesh = init_device_mesh("cpu", (dist.get_world_size(),))
shard = torch.zeros(1_000_000)
state = {"weights": DTensor.from_local(shard, mesh, [Shard(0)]), "step": torch.zeros(1)}


def print_on_rank_zero(message: str) -> None:
    if dist.get_rank() == 0:
        print(message, flush=True)


def load(folder: Path) -> int:
    dcp.load(state, checkpoint_id=folder)
    found = state["weights"].full_tensor().unique().tolist()
    if found != state["step"].tolist():
        print_on_rank_zero(f"MIXED: {folder.name} of step {state['step']} has {found}")
    return int(found[0])


def numbered_checkpoints() -> list[Path]:
    return sorted(CHECKPOINT_DIR.glob("step_*"))


try:
    step = max([load(folder) for folder in [*CHECKPOINT_DIR.glob("latest"), *numbered_checkpoints()[-1:]]], default=0)
except BaseException as error:
    print_on_rank_zero(f"PARTIAL: {error!r}")
    raise
print_on_rank_zero(f"began after {step}")
while True:
    step += 1
    state["weights"].to_local().fill_(step)
    state["step"].fill_(step)
    dcp.save(state, checkpoint_id=CHECKPOINT_DIR / "latest")
    dcp.save(state, checkpoint_id=CHECKPOINT_DIR / f"step_{step:06}")
    for old in numbered_checkpoints()[:-2]:
        shutil.rmtree(old)
    print_on_rank_zero(f"step {step}")
    time.sleep(1)
