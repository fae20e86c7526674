"""What both scripts do for the test: wait for its kill, and say which weights they end with."""

import hashlib
import time
from pathlib import Path

import torch.distributed as dist
from dekuper.torch.codec import to_bytes

HOLD_AT = 4
LARGE = 7
"""From 8 on, float32 rounds each sum, so the order of updates shows in the last bits. distilgpt2 has such weights."""
steps_seen = []


def hold_for_the_kill(own_steps):
    """A provider that was there from the beginning waits in one step, until the test makes /tmp/go."""
    steps_seen.append(own_steps)
    if steps_seen[0] == 0 and own_steps == HOLD_AT and dist.get_rank() == 0:
        print("holding", flush=True)
        while not Path("/tmp/go").exists():
            time.sleep(0.2)


def report(model, before, after):
    digest, large = hashlib.sha256(), []
    for parameter in model.state_dict().values():
        values = parameter.to_local()
        is_large = values.abs() > LARGE
        digest.update(to_bytes(values.masked_fill(is_large, 0)))
        large += values[is_large].tolist()
    size = sum(parameter.numel() * parameter.element_size() for parameter in model.parameters())
    weights = f"{digest.hexdigest()} and {large}"
    print(f"ended: rank {dist.get_rank()} of {size} bytes has {weights}, loss {before} {after}", flush=True)
