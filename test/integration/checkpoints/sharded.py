"""Saves all the time with torch.distributed.checkpoint: over the last save, and into numbered folders. Each value is the step."""

import os
import shutil
import time
from pathlib import Path

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.tensor import DTensor, Shard

FOLDER = Path(os.environ["CHECKPOINT_DIR"])

dist.init_process_group("gloo")
mesh = init_device_mesh("cpu", (dist.get_world_size(),))
shard = torch.zeros(1_000_000)
state = {"weights": DTensor.from_local(shard, mesh, [Shard(0)]), "step": torch.zeros(1)}


def say(words: str) -> None:
    if dist.get_rank() == 0:
        print(words, flush=True)


def load(folder: Path) -> int:
    dcp.load(state, checkpoint_id=folder)
    found = state["weights"].full_tensor().unique().tolist()
    if found != state["step"].tolist():
        say(f"MIXED: {folder.name} of step {state['step']} has {found}")
    return int(found[0])


def numbered() -> list[Path]:
    return sorted(FOLDER.glob("step_*"))


try:
    step = max([load(folder) for folder in [*FOLDER.glob("latest"), *numbered()[-1:]]], default=0)
except BaseException as error:
    say(f"PARTIAL: {error!r}")
    raise
say(f"began after {step}")
while True:
    step += 1
    state["weights"].to_local().fill_(step)
    state["step"].fill_(step)
    dcp.save(state, checkpoint_id=FOLDER / "latest")
    dcp.save(state, checkpoint_id=FOLDER / f"step_{step:06}")
    for old in numbered()[:-2]:
        shutil.rmtree(old)
    say(f"step {step}")
    time.sleep(1)
