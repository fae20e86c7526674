"""Compiles a forward and a backward pass. For a GPU, torch and Triton need a C compiler, and for a CPU one for C++."""

import os

import torch
from torch._inductor import metrics
from torch.utils._python_dispatch import _disable_current_modes

device = os.environ["COMPILE_ON"]
layer = torch.nn.Linear(64, 64, device=device)


@torch.compile(fullgraph=True)
def loss_of(batch: torch.Tensor) -> torch.Tensor:
    return torch.nn.functional.gelu(layer(batch)).square().mean()


# Nothing reads a value here, so the stand-in runtime's dispatch mode stays out of the compiler's way.
with _disable_current_modes():
    loss_of(torch.randn(8, 64, device=device)).backward()
assert metrics.generated_kernel_count > 0
