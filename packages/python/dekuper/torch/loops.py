"""Tracks the training loops of a script that calls `across` several times, such as once per epoch, stage or fold."""

from __future__ import annotations

import weakref
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

import torch

from dekuper.torch.checkpoint import Checkpoint
from dekuper.torch.errors import TrainingError


@dataclass
class LoopSeries:
    """The training loops that train the same parameters. They share one checkpoint, which each loop overwrites."""

    parameters: list[weakref.ref[torch.Tensor]]
    checkpoint: Checkpoint
    frozen_checksums: dict[str, int] = field(default_factory=dict)
    """The checksums of the frozen tensors that have not changed since the first loop of this series began."""
    was_skipped: bool = False
    """Whether this provider skipped a loop in which the other providers trained these parameters."""


@dataclass
class LoopRegistry:
    """Numbers the training loops of this process, and groups those that train the same parameters."""

    loops_started: int = 0
    completed_steps: int = 0
    """The total number of steps that all providers made in the loops that have finished."""
    _series: list[LoopSeries] = field(default_factory=list)

    def register_loop(
        self,
        trainable: Sequence[torch.Tensor],
        all_parameters: Iterable[torch.Tensor],
        create_checkpoint: Callable[[int], Checkpoint],
    ) -> tuple[int, LoopSeries]:
        """Returns the index of a new training loop, and the series that it belongs to.

        Both depend only on the order of the calls, so a restarted script finds the same checkpoints.
        """
        number = self.loops_started
        self.loops_started += 1
        trainable_ids = list(map(id, trainable))
        frozen_ids = set(map(id, all_parameters)) - set(trainable_ids)
        for series in self._series:
            if series.was_skipped and any(id(parameter()) in frozen_ids for parameter in series.parameters):
                raise TrainingError(
                    "This provider has missed an earlier loop, whose parameters are frozen now and so are not synced. "
                    "Train each stage in a run of its own."
                )
        for series in self._series:
            if [id(parameter()) for parameter in series.parameters] == trainable_ids:
                return number, series
        self._series.append(LoopSeries(list(map(weakref.ref, trainable)), create_checkpoint(number)))
        return number, self._series[-1]


LOOP_REGISTRY = LoopRegistry()
