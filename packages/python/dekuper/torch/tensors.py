"""Functions for accessing and sizing both plain and sharded tensors."""

from __future__ import annotations

import torch


def is_sharded(tensor: object) -> bool:
    """Returns whether the value is a DTensor.

    It checks an attribute, because older torch versions lack the class.
    """
    return isinstance(tensor, torch.Tensor) and hasattr(tensor, "device_mesh")


def is_plain_tensor(tensor: object) -> bool:
    """Returns whether the value is a dense tensor, as opposed to a sparse, quantized or meta tensor."""
    if not isinstance(tensor, torch.Tensor):
        return False
    local = local_tensor(tensor)
    is_special = local.is_quantized or local.is_meta or hasattr(local, "__tensor_flatten__")
    return local.layout == torch.strided and not is_special


def local_tensor(tensor: torch.Tensor) -> torch.Tensor:
    """Returns this process's shard of a tensor, or the whole tensor if it is not sharded.

    Do not cache the result, because FSDP reallocates its shards during the first forward pass.
    """
    with torch.no_grad():
        return (tensor.to_local() if is_sharded(tensor) else tensor).detach()


def in_memory_order(tensor: torch.Tensor) -> torch.Tensor:
    """Returns a view of the local tensor with its dimensions sorted by stride.

    The view is contiguous even for layouts such as `channels_last`, unless the storage has gaps.
    """
    local = local_tensor(tensor)
    return (
        local
        if local.is_contiguous()
        else local.permute(sorted(range(local.dim()), key=lambda dim: -local.stride(dim)))
    )


def ceil_div(dividend: int, divisor: int) -> int:
    """Divides and rounds up, without converting to floating point."""
    return -(-dividend // divisor)


def local_size_bytes(tensor: torch.Tensor) -> int:
    local = local_tensor(tensor)
    return local.numel() * local.element_size()
