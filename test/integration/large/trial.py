"""Hooks that let the large-model test kill a provider at a known step, and compare the final weights."""

import hashlib
import time
from pathlib import Path

import torch.distributed as dist
from dekuper.torch.codec import to_bytes

PAUSE_AT_STEP = 4
MAX_EXACT_MAGNITUDE = 7
"""Weights above this magnitude are reported as numbers instead of being hashed.

From a magnitude of 8, float32 rounds the sums of updates, so the last bits may differ between providers.
"""
steps_seen = []


def pause_for_kill(own_steps):
    """Blocks at PAUSE_AT_STEP until the test creates /tmp/.dekuper-go.

    A provider that resumed from a later step does not pause.
    """
    steps_seen.append(own_steps)
    if steps_seen[0] == 0 and own_steps == PAUSE_AT_STEP and dist.get_rank() == 0:
        print("holding", flush=True)
        while not Path("/tmp/.dekuper-go").exists():
            time.sleep(0.2)


def report_final_weights(model, initial_loss, final_loss):
    digest = hashlib.sha256()
    large = []
    for parameter in model.state_dict().values():
        values = parameter.to_local()
        is_large = values.abs() > MAX_EXACT_MAGNITUDE
        digest.update(to_bytes(values.masked_fill(is_large, 0)))
        large += values[is_large].tolist()
    size = sum(parameter.numel() * parameter.element_size() for parameter in model.parameters())
    weights = f"{digest.hexdigest()} and {large}"
    print(f"ended: rank {dist.get_rank()} of {size} bytes has {weights}, loss {initial_loss} {final_loss}", flush=True)
