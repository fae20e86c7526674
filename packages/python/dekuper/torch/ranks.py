"""Collective operations that coordinate the processes, or ranks, within one provider."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from functools import lru_cache
from typing import Any

import torch
import torch.distributed as dist

from dekuper.torch.errors import TrainingError
from dekuper.torch.tensors import local_tensor


def rank_and_size() -> tuple[int, int]:
    return (dist.get_rank(), dist.get_world_size()) if dist.is_available() and dist.is_initialized() else (0, 1)


def log_line(text: str) -> None:
    """Prints a line on rank 0 only, so that it appears once in each provider's log."""
    if rank_and_size()[0] == 0:
        # Write the text and the newline together, so that lines from different threads do not interleave.
        print(f"dekuper: {text}\n", end="", flush=True)


@lru_cache(maxsize=1)
def _create_gloo_groups(_world: object) -> list[Any]:
    """Creates one process group for the training thread and one for the checkpoint writer.

    They use Gloo so that coordination never waits for a GPU. The timeout is long because the other ranks wait
    while one downloads a large model. `_world` serves only as the cache key.
    """
    return [dist.new_group(backend="gloo", timeout=timedelta(days=7)) for _ in range(2)]


class RankGroup:
    """The processes of torch's default process group. All of them must call the same methods in the same order."""

    def __init__(self) -> None:
        self.rank, self.size = rank_and_size()
        groups: list[Any] = _create_gloo_groups(dist.group.WORLD) if self.size > 1 else [None, None]
        self._group, self.background_group = groups

    def all_reduce_max(self, *values: int) -> list[int]:
        """Returns the maximum of each value across all ranks."""
        if self.size == 1 or not values:
            return list(map(int, values))
        tensor = torch.tensor(values, dtype=torch.int64, device="cpu")
        dist.all_reduce(tensor, dist.ReduceOp.MAX, self._group)
        return tensor.tolist()

    def any(self, condition: bool) -> bool:
        """Returns whether the condition holds on at least one rank."""
        return bool(self.all_reduce_max(condition)[0])

    def barrier(self) -> None:
        """Waits until every rank has reached this call."""
        self.all_reduce_max(0)

    def gather(self, value: Any) -> list[Any]:
        values = [value] * self.size
        if self.size > 1:
            dist.all_gather_object(values, value, self._group)
        return values

    def compute_on_rank_zero(self, compute: Callable[[], Any]) -> Any:
        """Calls `compute` on rank 0 only, and returns its result on every rank."""
        with self.propagate_errors():
            values = [compute() if self.rank == 0 else None]
        if self.size > 1:
            dist.broadcast_object_list(values, 0, self._group)
        return values[0]

    def raise_if_any_failed(self, error_message: str | None, cause: BaseException | None = None) -> None:
        """Raises TrainingError on every rank if any rank passes an error message.

        If only the failing rank raised, the others would report a broken connection and hide the real cause.
        """
        if self.any(error_message is not None):
            raise TrainingError(next(filter(None, self.gather(error_message)))) from cause

    @contextmanager
    def propagate_errors(self) -> Iterator[None]:
        """Raises on every rank if the `with` block raises TrainingError on any rank.

        The block must not contain collective operations, because a rank that has failed would never join
        them.
        """
        try:
            yield
        except TrainingError as error:
            self.raise_if_any_failed(str(error), error.__cause__)
        self.raise_if_any_failed(None)

    def broadcast(self, tensor: torch.Tensor, owner: int) -> None:
        """Copies a tensor from the rank `owner` to all other ranks.

        GPU tensors go through the default process group, which also carries the gradients.
        """
        local = local_tensor(tensor)
        if self.size > 1 and local.numel() > 0:
            dense = local.contiguous()
            group = self._group if local.device.type == "cpu" else None
            dist.broadcast(dense.view(-1).view(torch.uint8), owner, group)
            if dense is not local:
                local.copy_(dense)
