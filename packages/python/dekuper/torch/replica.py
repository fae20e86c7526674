"""A process's copy of its share of the synced model: the initial weights plus every update that it has applied."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from functools import cached_property
from typing import Any, NamedTuple

import torch

from dekuper.torch.codec import BlockDelta, byte_view, from_bytes, round_to_grid, sum_of_squares, to_bytes
from dekuper.torch.fragment import Fragment
from dekuper.torch.history import Update, Version

MAX_SYNCS_IN_LOG = 96
"""The number of syncs that the update log retains. A peer that is further behind downloads the full weights."""
MAX_SYNCS_IN_CHECKPOINT = 8
BASE_LOG_BUDGET_BYTES = 2**20
OUTLIER_PEAK_RATIO = 50
"""An update is rejected as an outlier only if its norm exceeds this multiple of the largest recent norm."""
OUTLIER_WEIGHT_RATIO = 0.1
"""An update is rejected as an outlier only if its norm exceeds this fraction of the weights' norm."""
PEAK_NORM_DECAY = 0.99
"""The factor by which the recorded peak norm shrinks with each update, so that old peaks fade."""


class UpdatedBlock(NamedTuple):
    """A block of weights before and after an update, with the squared norm of the difference."""

    before: torch.Tensor
    after: torch.Tensor
    squared_norm: float


@dataclass(frozen=True)
class Replica:
    """An immutable snapshot of the synced weights.

    Applying an update creates a new replica, which shares the blocks of all unaffected fragments. The field
    names are stored in checkpoints, so they must not change.
    """

    version: Version
    blocks: Sequence[Sequence[torch.Tensor]]
    """The weights as flat float32 tensors, indexed by fragment and then by block."""
    buffers: bytearray = field(default_factory=bytearray)
    buffers_stamp: tuple[int, str] = (0, "")
    """The logical timestamp and origin of the update that supplied `buffers`."""
    log: tuple[Update, ...] = ()
    """The most recent updates, oldest first, which are retained for peers that have not received them yet."""
    peaks: Mapping[int, tuple[float, int]] = field(default_factory=dict)
    """For each fragment, the largest norm among recent updates, and the number of steps that update covered."""

    @classmethod
    def from_fragments(cls, fragments: Sequence[Fragment], steps: Mapping[str, int], earlier: int) -> Replica:
        """Creates a replica whose initial weights are the model's current weights.

        `steps` counts the steps already trained in this loop, by origin, and `earlier` those of earlier
        loops.
        """
        blocks = [
            [round_to_grid(fragment.read(index)).cpu() for index in range(len(fragment.block_sizes))]
            for fragment in fragments
        ]
        digest = hashlib.sha256(repr((sorted(steps.items()), earlier)).encode())
        for block in (block for fragment in blocks for block in fragment):
            digest.update(byte_view(block))
        return cls(Version(digest.hexdigest(), {}, steps, earlier), blocks)

    @cached_property
    def log_budget_bytes(self) -> int:
        """The size above which the update log is trimmed: a fixed allowance plus one byte per weight."""
        return BASE_LOG_BUDGET_BYTES + sum(len(block) for fragment in self.blocks for block in fragment)

    @cached_property
    def log_size_bytes(self) -> int:
        return sum(update.size_bytes for update in self.log)

    @cached_property
    def dropped_update_counts(self) -> dict[str, int]:
        """For each origin, the number of updates that are included in the weights but missing from the log."""
        return {**self.version.updates, **{update.origin: update.number - 1 for update in reversed(self.log)}}

    def compute_updated_blocks(self, update: Update, cached: Sequence[UpdatedBlock] = ()) -> list[UpdatedBlock]:
        """Computes the blocks that result from applying an update, without changing this replica.

        Results in `cached` are reused if their input block is still current. Raises ValueError if the update
        does not match the model's layout.
        """
        if not 0 <= update.fragment < len(self.blocks) or len(update.blocks) != len(self.blocks[update.fragment]):
            raise ValueError("an update is for another model")
        updated_blocks = []
        for index, (block, data) in enumerate(zip(self.blocks[update.fragment], update.blocks)):
            if cached and cached[index].before is block:
                updated_blocks.append(cached[index])
            else:
                change = BlockDelta(data, len(block), block.device)
                updated_blocks.append(UpdatedBlock(block, change.add_to(block.clone()), change.squared_norm()))
        return updated_blocks

    def is_outlier(self, fragment: int, steps: int, squared_norm: float) -> bool:
        """Returns whether a weight change is so large that it suggests a faulty GPU or diverging training.

        A change is plausible if it is comparable to the largest recent update, scaled up if it covers more
        steps. A fragment's first update has nothing to be compared with, so it may move each weight by about
        1.

        A change is also plausible if it is small relative to the weights. This protects a healthy run whose
        learning rate rises again after a period of tiny updates. A norm of NaN fails both tests.
        """
        blocks = self.blocks[fragment]
        norm = squared_norm**0.5
        peak, peak_steps = self.peaks.get(fragment, (0, 1))
        if peak:
            limit = OUTLIER_PEAK_RATIO * peak * max(1, steps / peak_steps)
        else:
            limit = sum(map(len, blocks)) ** 0.5
        if norm <= limit:
            return False
        weights_norm = sum(map(sum_of_squares, blocks)) ** 0.5
        is_small_relative_to_weights = norm <= OUTLIER_WEIGHT_RATIO * weights_norm
        return not is_small_relative_to_weights

    def with_update(self, update: Update, updated_blocks: Sequence[UpdatedBlock]) -> Replica | None:
        """Returns a new replica with the update applied, or None if `updated_blocks` are out of date.

        It does no tensor arithmetic, so it is cheap enough to call while holding a lock.
        """
        index = update.fragment
        blocks = list(self.blocks)
        if any(updated.before is not block for updated, block in zip(updated_blocks, blocks[index])):
            return None
        blocks[index] = [updated.after for updated in updated_blocks]
        peak, steps = self.peaks.get(index, (0, 1))
        norm = sum(updated.squared_norm for updated in updated_blocks) ** 0.5
        new_peak = max((PEAK_NORM_DECAY * peak, steps), (norm, max(1, update.steps)))
        stamp = (update.stamp, update.origin)
        is_newer = update.buffers and stamp >= self.buffers_stamp
        buffers = (update.buffers, stamp) if is_newer else (self.buffers, self.buffers_stamp)
        return Replica(
            self.version.with_update(update), blocks, *buffers, (*self.log, update), {**self.peaks, index: new_peak}
        )

    def with_trimmed_log(self, peer_versions: Sequence[Version] = ()) -> Replica:
        """Returns a replica whose update log is trimmed to its limits, oldest entries first.

        An update that any of the given peers still needs is never dropped.
        """
        excess = self.log_size_bytes - self.log_budget_bytes
        dropped = 0
        for update in self.log:
            is_over_limit = excess > 0 or len(self.log) - dropped > MAX_SYNCS_IN_LOG * len(self.blocks)
            if not is_over_limit or not all(version.includes(update) for version in peer_versions):
                break
            excess = excess - update.size_bytes
            dropped = dropped + 1
        return replace(self, log=self.log[dropped:]) if dropped else self

    def state_dict(self) -> dict[str, Any]:
        """Returns the state to checkpoint, without copying any tensor.

        It includes the end of the update log, so that providers that were stopped at the same time can
        exchange their last updates after they restart.
        """
        log = [
            {**vars(update), "blocks": [from_bytes(data, torch.uint8) for data in update.blocks]}
            for update in self.with_trimmed_log().log[-MAX_SYNCS_IN_CHECKPOINT * len(self.blocks) :]
        ]
        state = {part.name: getattr(self, part.name) for part in fields(self)}
        return {**state, "version": vars(self.version), "log": log}

    @classmethod
    def from_state_dict(cls, state: dict[str, Any]) -> Replica:
        log = tuple(Update(**{**update, "blocks": list(map(to_bytes, update["blocks"]))}) for update in state["log"])
        return cls(**{**state, "version": Version(**state["version"]), "log": log})
