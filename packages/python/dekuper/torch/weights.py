"""Splits a model's trainable parameters into fragments that are synced separately, and serializes its buffers."""

from __future__ import annotations

import hashlib
from collections import defaultdict

import torch

from dekuper.torch.codec import from_bytes, to_bytes
from dekuper.torch.errors import TrainingError
from dekuper.torch.fragment import BLOCK_SIZE, Fragment
from dekuper.torch.ranks import RankGroup
from dekuper.torch.tensors import ceil_div, in_memory_order, is_plain_tensor, is_sharded, local_tensor

MAX_FRAGMENTS = 4
"""The model is split into at most this many fragments, so that a sync can be spread over several steps."""


class SyncedWeights:
    """The parts of a model that providers exchange: its trainable parameters and its buffers."""

    def __init__(self, model: torch.nn.Module, ranks: RankGroup) -> None:
        """Records the initial values of the model's buffers, so it must run before a checkpoint is loaded."""
        self._model = model
        self._ranks = ranks
        self._parameters = self._trainable_parameters()
        for name, parameter in self._parameters.items():
            _ensure_syncable(name, parameter, ranks.size)
        self.parameter_count = sum(parameter.numel() for parameter in self._parameters.values())
        fragment_count = min(MAX_FRAGMENTS, ceil_div(self.parameter_count, BLOCK_SIZE))
        groups = defaultdict(list)
        start = 0
        for parameter in self._parameters.values():
            # Assign each parameter to the fragment that contains its midpoint, which balances their sizes.
            midpoint = start + parameter.numel() // 2
            groups[midpoint * fragment_count // self.parameter_count].append(parameter)
            start += parameter.numel()
        self.fragments = [Fragment(group, ranks) for group in groups.values()]
        saved = model.state_dict().keys()
        buffers = {name: value for name, value in model.named_buffers() if name in saved and not is_sharded(value)}
        self._buffer_names = list(buffers)
        self._initial_buffers = list(map(to_bytes, buffers.values())) if ranks.rank == 0 else []
        self.block_sizes = [fragment.block_sizes for fragment in self.fragments]
        self.max_payload_bytes = 4 * sum(map(sum, self.block_sizes)) + sum(
            1 + len(data) for data in self._initial_buffers
        )

    def describe_layout(self) -> str:
        """Returns a summary of the model's shapes and sharding.

        Two processes can sync only if their summaries match.
        """
        layout = [
            (name, tuple(value.shape), value.stride(), value.requires_grad, str(getattr(value, "placements", "")))
            for name, value in self._model.named_parameters()
        ]
        digest = hashlib.sha256(repr((layout, self.block_sizes, self.max_payload_bytes)).encode()).hexdigest()
        return f"{self.parameter_count} trainable parameters in {self._ranks.size} processes, layout {digest[:8]}"

    def check_no_parameter_unfrozen(self) -> None:
        if not set(map(id, self._trainable_parameters().values())) <= set(map(id, self._parameters.values())):
            raise TrainingError("A parameter became trainable during the training. Unfreeze it before the start.")

    def read_buffers(self) -> bytearray:
        """Serializes the model's buffers on rank 0, and returns no bytes on the other ranks.

        Each buffer is encoded as a flag byte, followed by its contents if they differ from its initial value.
        """
        pairs = zip(self._initial_buffers, map(to_bytes, self._buffers()))
        return bytearray().join(b"\0" if data == initial else b"\1" + data for initial, data in pairs)

    def write_buffers(self, packed: bytearray) -> None:
        """Restores the buffers serialized by `read_buffers`, and broadcasts them from rank 0.

        All ranks must call it.
        """
        if packed:
            offset = 0
            for buffer, data in zip(self._buffers(), self._initial_buffers):
                has_changed = packed[offset]
                offset += 1
                if has_changed:
                    data = packed[offset : offset + len(data)]
                    offset += len(data)
                buffer.copy_(from_bytes(data, buffer.dtype).view(buffer.shape))
        for buffer in self._buffers():
            self._ranks.broadcast(buffer, 0)

    def _buffers(self) -> list[torch.Tensor]:
        return [local_tensor(self._model.get_buffer(name)) for name in self._buffer_names]

    def _trainable_parameters(self) -> dict[str, torch.Tensor]:
        return {name: parameter for name, parameter in self._model.named_parameters() if parameter.requires_grad}


def _ensure_syncable(name: str, parameter: torch.Tensor, processes: int) -> None:
    """Makes an unsharded parameter contiguous if necessary.

    Raises TrainingError if a parameter cannot be synced.
    """
    if not is_plain_tensor(parameter) or parameter.is_complex():
        raise TrainingError(
            f"dekuper.torch cannot sync {name}: it is sparse, quantised, complex or on the meta device."
        )
    if not is_sharded(parameter):
        if not in_memory_order(parameter).is_contiguous():
            parameter.data = parameter.data.contiguous()
        return
    mesh = parameter.device_mesh
    is_replicated = any(
        placement.is_replicate() and mesh.size(dim) > 1 for dim, placement in enumerate(parameter.placements)
    )
    if is_replicated or mesh.size() != processes:
        raise TrainingError(
            f"dekuper.torch cannot sync {name}: several processes hold the same shard of it, as with HSDP or tensor "
            "parallelism. Give fully_shard one mesh of all processes."
        )
