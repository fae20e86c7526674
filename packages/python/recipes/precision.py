"""Chooses the type in which a model computes.

Cards before Ampere have only float16, whose range ends at 65,504. Models that were trained in bfloat16, such as Gemma,
can exceed it. No config says so, and so the model is tried.
"""

from collections.abc import Iterable

import torch
from progress import say

HAS_GPU = torch.cuda.is_available()
if HAS_GPU:
    FASTEST = torch.bfloat16 if torch.cuda.is_bf16_supported(including_emulation=False) else torch.float16
else:
    FASTEST = torch.float32


@torch.no_grad()
def tolerated_type(logits: Iterable[torch.Tensor]) -> torch.dtype:
    """Takes a model's lazy outputs in the fastest type, which are computed only if that is float16."""
    if torch.float16 != FASTEST or all(own.isfinite().all() for own in logits):
        return FASTEST
    say("This model overflows float16, and this GPU has no bfloat16. Using float32, which needs twice the memory.")
    return torch.float32
