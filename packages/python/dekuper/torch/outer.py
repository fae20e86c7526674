"""The outer optimizer, which turns local training steps into compressed updates with error feedback.

Between steps, the model equals `replica + LOCAL_ERROR_FRACTION * error + drift`. The replica holds the
weights that all providers share. The drift is the change made by local steps since the last sync, and the
error is the residual that compression left out of earlier updates.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import torch

from dekuper.torch.codec import SPARSE_GROUP_SIZE, BlockDelta, compress, sum_of_squares
from dekuper.torch.fragment import Fragment
from dekuper.torch.replica import UpdatedBlock

LOCAL_ERROR_FRACTION = 0.5
"""The fraction of the compression error that stays applied to the local model.

Later steps learn the remainder again, which acts as momentum.
"""
ERROR_DECAY = 0.98
"""The factor by which the accumulated compression error shrinks at each sync."""
MAX_TOTAL_UPDATE_WEIGHT = 1.5
"""The upper bound on the sum of all providers' update weights. At 2, training would oscillate."""


def update_weight(step_fraction: float, group_size: int) -> float:
    """Returns the scale factor for an update from a provider that makes `step_fraction` of the run's steps.

    A plain average would use the fraction itself. Averaging reduces noise as a larger batch does, so Adam's
    square-root scaling rule allows a larger weight, up to the limit set by MAX_TOTAL_UPDATE_WEIGHT.

    Only the sparsest updates get this full boost. The denser the updates, the more often several providers
    send the same progress, so the weight falls linearly to that of the plain average.
    """
    sparsity = (group_size - 1) / (SPARSE_GROUP_SIZE - 1)
    boosted_weight = min(step_fraction**0.5, MAX_TOTAL_UPDATE_WEIGHT * step_fraction)
    return step_fraction + sparsity * (boosted_weight - step_fraction)


class OuterOptimizer:
    """Extracts updates from one model fragment, and applies the other providers' updates to it.

    It computes block by block on the parameters' device, and stores its state in host memory. Blocks are
    replaced rather than modified, so other threads can save or send them without a lock.
    """

    def __init__(
        self, fragment: Fragment, replica: Sequence[torch.Tensor], error: Sequence[torch.Tensor] | None = None
    ) -> None:
        self._fragment = fragment
        self._base_blocks = list(replica)
        """The replica's blocks on which the local model is currently based."""
        self.error = list(error or map(_zero_error, replica))
        """For each block, the residual that compression has left out of the updates so far."""

    def extract_update(
        self, weight: float, group_size: int, is_last: bool = False
    ) -> tuple[list[bytearray], list[UpdatedBlock]]:
        """Compresses the local drift and the accumulated error into an update.

        The residual becomes the new error. Returns the encoded blocks, and the replica's blocks with the
        update applied. Raises ValueError if the weights are not finite.

        The final update includes only the part of the error that is applied to the local model, because later
        steps have already learned the remainder again.
        """
        encoded = []
        updated_blocks = []
        for index, (error, drift, temporary) in self._with_scratch_buffers(range(len(self._base_blocks))):
            before = self._base_blocks[index]
            replica = before.to(error.device, copy=True)
            self._compute_drift(index, replica, error, drift, temporary)
            drift.add_(error, alpha=LOCAL_ERROR_FRACTION if is_last else ERROR_DECAY)
            encoded.append(compress(drift, weight, group_size, temporary))

            # Decode the update again, to apply exactly what the peers will receive.
            delta = BlockDelta(encoded[-1], len(drift), drift.device)
            residual = delta.add_to(drift, -1 / weight).bfloat16()
            delta.add_to(replica)
            error.copy_(residual)
            self._fragment.write(index, torch.add(replica, error, alpha=LOCAL_ERROR_FRACTION, out=temporary))
            self._base_blocks[index] = replica.cpu()
            self.error[index] = residual.cpu()
            updated_blocks.append(UpdatedBlock(before, self._base_blocks[index], delta.squared_norm()))
        return encoded, updated_blocks

    def rebase_onto(self, replica: Sequence[torch.Tensor]) -> bool:
        """Applies the replica's changes to the model, preserving local progress.

        Returns whether anything changed.
        """
        moved = [index for index, block in enumerate(replica) if block is not self._base_blocks[index]]
        for index, (error, drift, temporary) in self._with_scratch_buffers(moved):
            before = self._base_blocks[index].to(error.device)
            after = replica[index].to(error.device)
            if self._fragment.is_full_precision:
                self._fragment.add(index, torch.sub(after, before, out=temporary))
            else:
                self._compute_drift(index, before, error, drift, temporary)
                self._fragment.write(index, drift.add_(self._weights_without_drift(index, after, error, temporary)))
            self._base_blocks[index] = replica[index]
        return bool(moved)

    def reset(self, replica: Sequence[torch.Tensor]) -> None:
        """Overwrites the model with the replica's weights, discarding unsent progress and the compression error."""
        for index, block in enumerate(replica):
            self._fragment.write(index, block)
            self._base_blocks[index] = block
            self.error[index] = _zero_error(block)

    def drift_squared_norm(self) -> float:
        return sum(
            sum_of_squares(self._compute_drift(index, self._base_blocks[index].to(self._fragment.device), *scratch))
            for index, scratch in self._with_scratch_buffers(range(len(self._base_blocks)))
        )

    def _with_scratch_buffers(self, indices: Sequence[int]) -> Iterator[tuple[int, list[torch.Tensor]]]:
        """Yields each block index with three scratch vectors of that block's size.

        The vectors are reused, because allocating new ones would take longer than the arithmetic.
        """
        if not indices:
            return
        sizes = self._fragment.block_sizes
        device = self._fragment.device
        scratch = [torch.empty(sizes[0], dtype=torch.float32, device=device) for _ in range(3)]
        for index in indices:
            yield index, [vector[: sizes[index]] for vector in scratch]

    def _weights_without_drift(
        self, index: int, replica: torch.Tensor, error: torch.Tensor, out: torch.Tensor
    ) -> torch.Tensor:
        """Returns the weights that the model would have without the local steps since the last sync.

        They are rounded to the parameters' precision, so that rounding error is not mistaken for training
        progress.
        """
        return self._fragment.round_to_parameter_dtype(
            index, torch.add(replica, error, alpha=LOCAL_ERROR_FRACTION, out=out)
        )

    def _compute_drift(
        self, index: int, replica: torch.Tensor, error: torch.Tensor, out: torch.Tensor, temporary: torch.Tensor
    ) -> torch.Tensor:
        """Returns the change that local steps have made to a block since the last sync.

        As a side effect, it copies the block's compression error into the `error` buffer.
        """
        error.copy_(self.error[index].to(error.device))
        return self._fragment.read(index, out).sub_(self._weights_without_drift(index, replica, error, temporary))


def _zero_error(block: torch.Tensor) -> torch.Tensor:
    """Returns a zeroed buffer for a block's compression error.

    bfloat16 is precise enough, because its rounding loses only a tenth of what ERROR_DECAY removes anyway.
    """
    return torch.zeros_like(block, dtype=torch.bfloat16)
