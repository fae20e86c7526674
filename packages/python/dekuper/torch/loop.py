"""The iterator that drives a hand-written training loop."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Generic, TypeVar

import torch

from dekuper.torch.data import ResumableBatches
from dekuper.torch.errors import TrainingError, refuse_unless_allowed
from dekuper.torch.syncs import SyncStats
from dekuper.torch.tensors import ceil_div
from dekuper.torch.training import Training, require_positive_integers

Batch = TypeVar("Batch")


class Loop(Generic[Batch]):
    """An iterable over this process's batches.

    It syncs and saves checkpoints when the script requests the next batch.
    """

    def __init__(self, training: Training, data: Iterable[Batch], accumulate: int) -> None:
        self._training = training
        self._data = data
        self._batches_per_step = accumulate
        self._has_started = False

    @property
    def step(self) -> int:
        """The number of steps completed by all providers together.

        It can increase by more than one at a time, and is the same on all ranks of a provider.
        """
        return self._training.global_steps

    @property
    def own_steps(self) -> int:
        """The number of steps completed by this provider.

        Use it for periodic work, such as logging every 100 steps.
        """
        return self._training.own_steps

    @property
    def stats(self) -> SyncStats:
        """The time and network traffic that this provider has spent on syncs."""
        return self._training.stats

    def __iter__(self) -> Iterator[Batch]:
        for _, batches in self.epochs(1):
            yield from batches

    def epochs(self, count: int) -> Iterator[tuple[int, Iterator[Batch]]]:
        """Divides the steps into `count` equal epochs, and yields each epoch's zero-based index and its batches.

            for epoch, batches in dekuper.torch.across(model, optimizer, loader, steps=3 * len(loader)).epochs(3):
                for batch in batches:
                    ...
                validate(model)

        After a restart it begins in the epoch that the run has reached. The last epoch ends with the final model.
        """
        require_positive_integers(count=count)
        if self._has_started:
            raise TrainingError("This loop has already run. Call across() again, or use its epochs().")
        self._has_started = True
        training = self._training
        epoch = -1
        try:
            training.start()
            if training.is_finished:
                return
            skip = training.own_steps * self._batches_per_step
            state = training.restored_state.get("data")
            batches = ResumableBatches(self._data, training.placement, skip, training.loop_index, state)
            training.get_data_state = batches.state_dict
            training.restore_random_state()
            while epoch < count - 1:
                # A provider that the others have left behind still gets the last epoch, without batches.
                reached = count if training.is_finished else training.global_steps * count // training.steps
                epoch = min(count - 1, max(epoch + 1, reached))
                end_step = ceil_div((epoch + 1) * training.steps, count) if epoch < count - 1 else float("inf")
                yield epoch, self._batches_until(end_step, batches)
                if training.global_steps < end_step and not training.is_finished:
                    raise TrainingError(f"Epoch {epoch} has batches left. To stop early, leave the loop over epochs.")
        finally:
            training.close()

    def _batches_until(self, end_step: float, batches: ResumableBatches) -> Iterator[Batch]:
        while self._training.global_steps < end_step and not self._training.is_finished:
            for _ in range(self._batches_per_step):
                yield next(batches)
            self._training.after_step()


def across(
    model: torch.nn.Module,
    optimizer: torch.optim.Optimizer,
    data: Iterable[Batch],
    *,
    steps: int,
    scheduler: Any = None,
    accumulate: int = 1,
    state: Mapping[str, Any] | None = None,
    sync_every: int | None = None,
) -> Loop[Batch]:
    """Trains one model at all providers of the run. When the loop ends, all of them have the same weights.

        for x, y in dekuper.torch.across(model, optimizer, loader, steps=1000):
            optimizer.zero_grad()
            loss(model(x), y).backward()
            optimizer.step()

    In a pod, the loop saves a checkpoint periodically and on SIGTERM, and resumes from it after a restart.
    With a single provider, the result is the same as that of an ordinary training loop.

    Args:
        model: The model to train, optionally wrapped in DDP or sharded with FSDP2.
        optimizer: The model's optimizer. Its state is checkpointed, but never sent to other providers.
        data: A DataLoader or another iterable of batches. It is repeated as often as needed.
        steps: The total number of optimizer steps across all providers. Faster providers make more of them.
        scheduler: A learning-rate scheduler that the script steps after each optimizer step. The loop also
            advances it by the other providers' steps.
        accumulate: The number of batches per optimizer step, for gradient accumulation.
        state: Further objects to save, such as `{"scaler": scaler}`. They need `state_dict` and `load_state_dict`.
        sync_every: The number of steps between syncs. By default, it adapts to keep the overhead low.

    Raises:
        TrainingError: An object cannot be synced or saved, the providers' models differ, or an update is
            implausibly large.
    """
    require_positive_integers(accumulate=accumulate)
    if isinstance(scheduler, torch.optim.lr_scheduler.ReduceLROnPlateau):
        raise TrainingError("ReduceLROnPlateau does not count steps. Pass it as state={'plateau': scheduler}.")
    if scheduler is None and not state and "initial_lr" in optimizer.param_groups[0]:
        refuse_unless_allowed(
            "schedule-not-passed", "Pass scheduler= to across(), or the schedule neither follows the run nor resumes."
        )
    training = Training(model, {**(state or {}), "optimizer": optimizer}, scheduler, steps, sync_every)
    return Loop(training, data, accumulate)
