"""Reads and writes one process's share of a group of parameters, as flat float32 blocks on their device."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

import torch

from dekuper.torch.codec import CHUNK_SIZE
from dekuper.torch.ranks import RankGroup
from dekuper.torch.tensors import ceil_div, in_memory_order, is_sharded, local_tensor

BLOCK_SIZE = 64 * CHUNK_SIZE
"""The number of values compressed at a time on a CPU, chosen so that they fit in its cache."""
GPU_BLOCK_SIZE = 16 * BLOCK_SIZE
"""The number of values compressed at a time on a GPU. With smaller blocks, kernel launches would dominate."""

ParameterSlice = tuple
"""A pair of a parameter and a range of indices into its flattened local values."""


class Fragment:
    """One process's share of a group of parameters that are synced together.

    The share consists of the process's own shards and an equal part of the replicated parameters. These
    values are concatenated and split into blocks, and the last block is padded to a whole number of chunks.
    """

    def __init__(self, parameters: Sequence[torch.Tensor], ranks: RankGroup) -> None:
        self._ranks = ranks
        self.device = local_tensor(parameters[0]).device
        self.is_full_precision = all(parameter.element_size() >= 4 for parameter in parameters)
        replicated = [(parameter, range(parameter.numel())) for parameter in parameters if not is_sharded(parameter)]
        shards = [
            (parameter, range(local_tensor(parameter).numel())) for parameter in parameters if is_sharded(parameter)
        ]
        self._slices_by_rank = _partition(replicated, ceil_div(_count_elements(replicated), ranks.size))
        assigned = self._slices_by_rank[ranks.rank] if ranks.rank < len(self._slices_by_rank) else []
        self._blocks = _partition([*shards, *assigned], BLOCK_SIZE if self.device.type == "cpu" else GPU_BLOCK_SIZE)
        self.block_sizes = [ceil_div(_count_elements(block), CHUNK_SIZE) * CHUNK_SIZE for block in self._blocks]

    def read(self, index: int, out: torch.Tensor | None = None) -> torch.Tensor:
        """Copies the parameter values of block `index` into a zero-padded float32 vector."""
        block = torch.empty(self.block_sizes[index], dtype=torch.float32, device=self.device) if out is None else out
        end = 0
        for values, block_range in self._parameter_views(index):
            block[block_range].copy_(values)
            end = block_range.stop
        block[end:].zero_()
        return block

    def write(self, index: int, block: torch.Tensor) -> None:
        """Copies a block into this rank's parameters.

        Call `broadcast_replicated` afterwards to update the other ranks.
        """
        for values, block_range in self._parameter_views(index):
            values.copy_(block[block_range])

    def add(self, index: int, block: torch.Tensor) -> None:
        """Adds a block of values to this rank's parameters in place."""
        for values, block_range in self._parameter_views(index):
            values.add_(block[block_range].to(values.device))

    def round_to_parameter_dtype(self, index: int, block: torch.Tensor) -> torch.Tensor:
        """Rounds a block in place to the precision of its parameters, such as bfloat16."""
        if self.is_full_precision:
            return block
        for values, block_range in self._parameter_views(index):
            if values.element_size() < 4:
                block[block_range].copy_(block[block_range].to(values.dtype))
        return block

    def broadcast_replicated(self) -> None:
        """Broadcasts each rank's part of the replicated parameters to the other ranks. All ranks must call it."""
        if self._ranks.size == 1:
            return
        for owner, part in enumerate(self._slices_by_rank):
            for piece in part:
                self._ranks.broadcast(_view_slice(piece), owner)

    def _parameter_views(self, index: int) -> Iterator[tuple[torch.Tensor, slice]]:
        """Yields a view of each parameter slice in a block, together with its range within the block."""
        start = 0
        for piece in self._blocks[index]:
            _, span = piece
            yield _view_slice(piece), slice(start, start + len(span))
            start += len(span)


def _view_slice(piece: ParameterSlice) -> torch.Tensor:
    parameter, span = piece
    return in_memory_order(parameter).view(-1)[span.start : span.stop]


def _count_elements(pieces: Iterable[ParameterSlice]) -> int:
    return sum(len(span) for _, span in pieces)


def _partition(pieces: Iterable[ParameterSlice], size: int) -> list[list[ParameterSlice]]:
    """Splits parameter slices into consecutive groups of `size` values. The last group may be smaller."""
    partitions: list[list[ParameterSlice]] = []
    remaining = 0
    for parameter, span in pieces:
        while span:
            if remaining == 0:
                partitions.append([])
                remaining = size
            partitions[-1].append((parameter, span[:remaining]))
            span, remaining = span[remaining:], max(0, remaining - len(span))
    return partitions
