"""Compresses weight deltas to one byte per group of values, on the device that holds them.

The values are split into chunks, and each chunk into groups. An encoded block contains four float32
quantization levels per chunk, followed by one byte per group. The decoder infers the group size from the
block's length.

- Sparse encoding views the values as rows of GROUP_STRIDE columns. A group is one column of several
  consecutive rows, and only its value of the largest magnitude is sent. The byte has five bits for the row,
  one for the sign and two for the level. A row number beyond the group means that nothing has changed.
- Dense encoding sends every value, as a signed multiple of the chunk's first level.
- An empty block means that no value has changed.
"""

from __future__ import annotations

import ctypes

import torch

DENSE_GROUP_SIZE = 1
SPARSE_GROUP_SIZE = 24
GROUP_SIZES = (DENSE_GROUP_SIZE, 3, 8, SPARSE_GROUP_SIZE)
"""The supported compression ratios, densest first. With a group size of N, one value in N is sent."""
GROUP_STRIDE = 251
"""The distance between the values of a group.

It is prime, so that a group spreads over both the rows and the columns of a weight matrix.
"""
CHUNK_SIZE = SPARSE_GROUP_SIZE * GROUP_STRIDE
"""The number of consecutive values that share one set of quantization levels."""
LEVELS_PER_CHUNK = 4
UNCHANGED_GROUP_MARKER = 31
GRID_SPACING = 2.0**-21
"""Weights and updates are rounded to multiples of this number.

float32 adds such multiples exactly up to a magnitude of 8, so the order of updates does not affect their sum.
"""


def round_to_grid(values: torch.Tensor) -> torch.Tensor:
    """Rounds the values in place to multiples of GRID_SPACING."""
    return values.div_(GRID_SPACING).round_().mul_(GRID_SPACING)


def encoded_size(size: int, group_size: int) -> int:
    return size // CHUNK_SIZE * LEVELS_PER_CHUNK * 4 + size // group_size


def compress(values: torch.Tensor, weight: float, group_size: int, scratch: torch.Tensor | None = None) -> bytearray:
    """Encodes an approximation of `weight * values`, which must be a whole number of float32 chunks.

    `scratch` is an optional work buffer with the shape of `values`. Raises ValueError if a value is not
    finite.
    """
    scratch = torch.empty_like(values) if scratch is None else scratch
    levels, codes = (
        _encode_dense(values, weight, scratch)
        if group_size == DENSE_GROUP_SIZE
        else _encode_sparse(values, weight, group_size, scratch)
    )
    levels = levels.cpu()
    if not levels.isfinite().all():
        raise ValueError("the values are not finite")
    return to_bytes(levels) + to_bytes(codes) if levels.any() else bytearray()


class BlockDelta:
    """The decoded change to one block of weights. Raises ValueError unless `data` encodes `size` finite values."""

    def __init__(self, data: bytearray, size: int, device: torch.device) -> None:
        self._positions: torch.Tensor | None = None
        if not data:
            self._values = torch.zeros(1, dtype=torch.float32, device=device)
            return
        group_size = next(
            (group_size for group_size in GROUP_SIZES if encoded_size(size, group_size) == len(data)), None
        )
        if group_size is None:
            raise ValueError("an update is for another model")
        chunks = size // CHUNK_SIZE
        raw = from_bytes(data, torch.uint8)
        levels = raw[: chunks * LEVELS_PER_CHUNK * 4].view(torch.float32).view(chunks, LEVELS_PER_CHUNK)
        codes = raw[chunks * LEVELS_PER_CHUNK * 4 :]
        if not levels.isfinite().all():
            raise ValueError("an update is not finite")
        levels = levels.to(device)
        codes = codes.to(device).view(chunks, -1)
        if group_size == DENSE_GROUP_SIZE:
            self._values = codes.view(torch.int8).float().mul_(levels[:, :1]).view(-1)
            return
        rows = codes >> 3
        values = torch.cat([levels, -levels], dim=1).gather(1, (codes & 7).long()).masked_fill_(rows >= group_size, 0)
        group_starts = torch.arange(0, size, group_size * GROUP_STRIDE, device=device)
        first_row = group_starts[:, None] + torch.arange(GROUP_STRIDE, device=device)
        self._positions = first_row.view(-1).add_(rows.clamp_(max=group_size - 1).view(-1), alpha=GROUP_STRIDE)
        self._values = values.view(-1)

    def add_to(self, block: torch.Tensor, factor: float = 1) -> torch.Tensor:
        """Adds this delta, multiplied by `factor`, to `block` in place, and returns the block."""
        if self._positions is None:
            return block.add_(self._values, alpha=factor)
        return block.scatter_add_(0, self._positions, self._values * factor)

    def squared_norm(self) -> float:
        return sum_of_squares(self._values)


def sum_of_squares(values: torch.Tensor) -> float:
    """Returns the squared Euclidean norm of a vector."""
    return torch.dot(values, values).item()


def byte_view(tensor: torch.Tensor) -> memoryview:
    """Returns a zero-copy view of a contiguous CPU tensor's bytes, which is valid while the tensor is alive.

    It uses ctypes because the task's image may not include NumPy.
    """
    size = tensor.numel() * tensor.element_size()
    return memoryview((ctypes.c_char * size).from_address(tensor.data_ptr()) if size else b"").cast("B")


def to_bytes(tensor: torch.Tensor) -> bytearray:
    tensor = tensor.detach().cpu().contiguous()
    return bytearray(byte_view(tensor))


def from_bytes(data: bytearray, dtype: torch.dtype) -> torch.Tensor:
    """Returns a vector that shares the memory of `data`."""
    return torch.frombuffer(data, dtype=dtype) if data else torch.empty(0, dtype=dtype, device="cpu")


def _encode_dense(values: torch.Tensor, weight: float, scratch: torch.Tensor) -> tuple[torch.Tensor, torch.Tensor]:
    """Quantizes every value to int8, with one scale per chunk. Returns the levels and the encoded bytes."""
    chunks = values.view(-1, CHUNK_SIZE)
    scratch = scratch.view(-1, CHUNK_SIZE)
    unit = (
        torch.abs(chunks, out=scratch)
        .amax(1, keepdim=True)
        .mul_(weight / 127 / GRID_SPACING)
        .ceil_()
        .mul_(GRID_SPACING)
    )
    return unit.expand(-1, LEVELS_PER_CHUNK), torch.mul(
        chunks, weight / unit.clamp(min=GRID_SPACING), out=scratch
    ).round_().to(torch.int8)


def _encode_sparse(
    values: torch.Tensor, weight: float, group_size: int, scratch: torch.Tensor
) -> tuple[torch.Tensor, torch.Tensor]:
    """Quantizes the value of the largest magnitude in each group. Returns the levels and the encoded bytes."""
    # Without the sign bit, floats sort like their bit patterns, with NaN highest. Storing the row number in
    # the lowest five bits therefore lets `amax` find the largest value's row, which is faster than `argmax`.
    bits = values.view(torch.int32).view(-1, group_size, GROUP_STRIDE)
    keys = torch.bitwise_and(bits, 0x7FFFFFE0, out=scratch.view(torch.int32).view(bits.shape))
    keys.bitwise_or_(torch.arange(group_size, dtype=torch.int32, device=values.device)[:, None])
    rows = (keys.amax(1, keepdim=True) & 31).long()
    largest = values.view(bits.shape).gather(1, rows).view(-1, CHUNK_SIZE // group_size)
    magnitudes = largest.abs()
    is_sent = largest != 0
    level = (magnitudes > magnitudes.sum(1, keepdim=True) / is_sent.sum(1, keepdim=True)).long()
    # Split the magnitudes below and above the mean again at their own means, which gives four levels.
    level = 2 * level + (magnitudes > _mean_magnitude_per_level(magnitudes, level, is_sent).gather(1, level))
    codes = rows.view(largest.shape).masked_fill_(~is_sent, UNCHANGED_GROUP_MARKER) * 8 + (largest < 0) * 4 + level
    return round_to_grid(_mean_magnitude_per_level(magnitudes, level, is_sent) * weight), codes.to(torch.uint8)


def _mean_magnitude_per_level(magnitudes: torch.Tensor, level: torch.Tensor, is_sent: torch.Tensor) -> torch.Tensor:
    """Returns, for each chunk, the mean magnitude of the values assigned to each quantization level."""
    zeros = magnitudes.new_zeros(len(magnitudes), LEVELS_PER_CHUNK)
    return zeros.scatter_add(1, level, magnitudes) / zeros.scatter_add(1, level, is_sent.float()).clamp_(min=1)
