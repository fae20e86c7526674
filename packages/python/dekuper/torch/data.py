"""Shards the training data among processes, and resumes each process at its saved position."""

from __future__ import annotations

import itertools
import multiprocessing
import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

import torch
from torch.utils.data import BatchSampler, DataLoader, IterableDataset, RandomSampler, SequentialSampler

from dekuper.torch.errors import TrainingError
from dekuper.torch.placement import Placement
from dekuper.torch.ranks import rank_and_size
from dekuper.torch.tensors import ceil_div


@dataclass
class DataPosition:
    """How far a process has read its training data. The field names are stored in checkpoints."""

    epoch: int = 0
    read: int = 0
    """The number of items read in this epoch, including those skipped because they belong to other shards."""
    taken: int = 0
    """The number of items consumed from this process's shard, over all epochs."""
    random: torch.Tensor | None = None
    """The state of torch's random generator at the start of the epoch, which reproduces the epoch's shuffle."""
    loader: Any = None
    """The `state_dict` of a stateful data loader, which lets it resume without rereading earlier items."""


@dataclass(frozen=True)
class DataShard:
    """Selects every `count`-th item of the data for one reader.

    The shards rotate with each epoch, so the data of an unavailable provider is eventually read by the
    others.
    """

    index: int
    count: int
    seed: int | None = None
    """A shuffle seed that makes all readers of the same data see it in the same order."""

    def stream(self, source: Any, skip: int, position: DataPosition | None = None) -> Iterator[Any]:
        """Yields this shard's items, epoch after epoch, omitting the first `skip`.

        Updates `position` as it reads.
        """
        cursor = position or DataPosition()
        start = replace(cursor) if cursor.loader is not None else DataPosition()
        skip -= start.taken
        cursor.taken = start.taken
        # A resumed epoch may have no items left, which does not mean that the data is exhausted.
        empty_epochs = -1 if start.read else 0
        for epoch in itertools.count(start.epoch):
            offset = (self.index + epoch) % self.count
            already_read = start.read if epoch == start.epoch else 0
            shard_size = len(range(offset, _length_or_zero(source), self.count))
            if 0 < shard_size <= skip and not already_read:
                # The whole epoch was consumed before the restart, so skip it without reading it.
                skip -= shard_size
                cursor.taken += shard_size
                empty_epochs = 0
                continue
            _set_epoch(source, epoch)
            if already_read:
                source.load_state_dict(start.loader)
            empty_epochs += 1
            for index, item in enumerate(self._start_epoch(source, epoch, cursor), already_read):
                if index % self.count == offset:
                    skip -= 1
                    cursor.read = index + 1
                    cursor.taken += 1
                    empty_epochs = 0
                    if skip < 0:
                        yield item
            if empty_epochs >= self.count:
                raise TrainingError("The data ended before the last step. Pass data that can be iterated again.")

    def _start_epoch(self, source: Iterable[Any], epoch: int, position: DataPosition) -> Iterator[Any]:
        """Returns an iterator over one epoch, in an order that can be reproduced after a restart."""
        is_resumed = position.random is not None and position.epoch == epoch
        position.epoch = epoch
        if self.seed is None and not is_resumed:
            position.random = torch.get_rng_state()
            return iter(source)
        with torch.random.fork_rng(devices=[]):
            if self.seed is None:
                torch.set_rng_state(position.random)
            else:
                torch.default_generator.manual_seed(self.seed * 1_000_003 + epoch)
            items = iter(source)
            # A sampler shuffles when its first item is requested, so fetch that item while the generator is
            # seeded.
            return itertools.chain(list(itertools.islice(items, 1)), items)


class ResumableBatches:
    """An endless iterator over this process's batches, which can resume from a checkpoint.

    A plain DataLoader is copied and given a sharded sampler, so it loads only the batches that this process
    uses.
    """

    def __init__(self, data: Any, placement: Placement, skip: int, loop_index: int = 0, state: Any = None) -> None:
        """Resumes after `skip` batches. `state` is the result of an earlier call to `state_dict`."""
        self._data = data
        self._position = DataPosition(**(state or {}))
        self._is_stateful = hasattr(data, "state_dict") and hasattr(data, "load_state_dict")
        if not self._is_stateful:
            self._position.loader = None
        # Replay the last consumed batch, so that the loader's iterators are in the same state as at the
        # checkpoint and have drawn the same random numbers.
        if skip > 0 and self._position.loader is None:
            self._batches = self._create_iterator(data, placement, skip - 1, loop_index)
            next(self._batches)
        else:
            self._batches = self._create_iterator(data, placement, skip, loop_index)

    def __iter__(self) -> Iterator[Any]:
        return self

    def __next__(self) -> Any:
        return next(self._batches)

    def state_dict(self) -> dict[str, Any]:
        has_loader_state = self._is_stateful and self._position.read > 0
        return {**vars(self._position), "loader": self._data.state_dict() if has_loader_state else None}

    def _create_iterator(self, data: Any, placement: Placement, skip: int, loop_index: int) -> Iterator[Any]:
        if type(data) is DataLoader:
            loader: Any = object.__new__(DataLoader)
            vars(loader).update(vars(data), _iterator=None)
            if placement.checkpoint_dir:
                _shield_workers_from_sigterm(loader)
            if _has_map_style_dataset(loader):
                _shard_loader(loader, placement, skip, loop_index, self._position)
                return itertools.chain.from_iterable(itertools.repeat(loader))
            data = loader
        elif isinstance(data, DataLoader) and placement.checkpoint_dir:
            # Accelerate wraps the actual loader, and exposes it as `base_dataloader`.
            _shield_workers_from_sigterm(getattr(data, "base_dataloader", data))
        return DataShard(placement.provider, placement.provider_count).stream(data, skip, self._position)


def prepare_framework_loader(
    loader: DataLoader, placement: Placement, steps: int, accumulate: int, loop_index: int = 0
) -> bool:
    """Shards a framework's DataLoader in place, and skips the batches of the `steps` already completed.

    Returns whether the loader now yields different batches.
    """
    _shield_workers_from_sigterm(loader)
    if placement.provider_count == 1 and steps == 0:
        return False
    length = _length_or_zero(loader)
    epochs = 0
    if length:
        # Round up, because the last step of an epoch may accumulate fewer batches.
        epochs, steps = divmod(steps, ceil_div(length, accumulate))
    _shard_loader(loader, placement, epochs * length + steps * accumulate, loop_index)
    return True


def _shard_loader(
    loader: DataLoader, placement: Placement, skip: int, loop_index: int, position: DataPosition | None = None
) -> None:
    """Modifies a DataLoader in place so that it yields only this process's shard.

    The loader keeps its length, and each pass over it continues where the previous pass ended.
    """
    shard = DataShard(placement.provider, placement.provider_count)
    if not _has_map_style_dataset(loader):
        vars(loader).update(
            dataset=_ShardedDataset(loader.dataset, shard, skip, loader.batch_size or 1), _iterator=None
        )
        return
    name = "sampler" if loader.batch_sampler is None else "batch_sampler"
    source = getattr(loader, name)
    if placement.provider_count > 1:
        rank, size = rank_and_size()
        seed = loop_index << 20  # Each training loop of the script gets a different shuffle.
        sampler = source.sampler if type(source) is BatchSampler else source
        if type(sampler) in (RandomSampler, SequentialSampler):
            shard = DataShard(placement.provider * size + rank, placement.provider_count * size, seed)
        else:
            # Any other sampler is assumed to split the data among the ranks itself. Accelerate's sampler
            # can do that only if all ranks shuffle with the same seed.
            is_accelerate_sampler = hasattr(source, "num_processes")
            shard = DataShard(shard.index, shard.count, seed if is_accelerate_sampler else seed + rank)
    # DataLoader forbids replacing its sampler after construction, so bypass its `__setattr__`.
    vars(loader).update({name: _ShardedSampler(source, shard, skip, position), "_iterator": None})


def _shield_workers_from_sigterm(loader: DataLoader) -> None:
    """Makes a DataLoader's workers leave the Unix process group when they start.

    A SIGTERM sent to the group would otherwise kill them, and the current step would fail before the
    checkpoint is saved.
    """
    loader.worker_init_fn = partial(_leave_process_group, loader.worker_init_fn)


def shield_running_workers_from_sigterm() -> None:
    """Moves running DataLoader workers out of the Unix process group, so that its SIGTERM does not kill them."""
    for child in multiprocessing.active_children():
        if child.daemon and child.pid:
            with suppress(OSError):
                os.setpgid(child.pid, 0)


def _leave_process_group(original_init_fn: Callable[[int], None] | None, worker: int) -> None:
    # The worker still exits when its parent process does.
    os.setpgid(0, 0)
    if original_init_fn:
        original_init_fn(worker)


class _ShardedSampler:
    def __init__(self, source: Any, shard: DataShard, skip: int, position: DataPosition | None) -> None:
        """Wraps a sampler so that it yields only one shard.

        With a `position`, the first pass is shortened to the remainder of the resumed epoch. Frameworks pass
        None, because they expect every pass to have the full length.
        """
        self._source = source
        self._stream = shard.stream(source, skip, position)
        self._first_pass_offset = skip % (_length_or_zero(source) or 1) if position else 0

    def __len__(self) -> int:
        return len(self._source)

    def __iter__(self) -> Iterator[Any]:
        length = _length_or_zero(self._source) - self._first_pass_offset
        self._first_pass_offset = 0
        yield from itertools.islice(self._stream, length or None)


class _ShardedDataset(IterableDataset):
    """One shard of an iterable dataset. It repeats endlessly, because the step count decides when training ends."""

    def __init__(self, source: Any, shard: DataShard, skip: int, batch_size: int) -> None:
        self._source = source
        self._shard = shard
        self._skip = skip
        self._batch_size = batch_size

    def __len__(self) -> int:
        return len(self._source)

    def __iter__(self) -> Iterator[Any]:
        worker = torch.utils.data.get_worker_info()
        batches = len(range(worker.id, self._skip, worker.num_workers)) if worker else self._skip
        make_dataset = self._shard.stream(self._source, batches * self._batch_size)
        try:
            yield from make_dataset
        except TrainingError:
            # It is not an error if a worker gets no data, because a dataset may have fewer shards than the
            # loader has workers.
            if worker is None:
                raise


def _has_map_style_dataset(loader: DataLoader) -> bool:
    return not isinstance(loader.dataset, IterableDataset)


def _length_or_zero(source: Any) -> int:
    """Returns `len(source)`, or 0 if the source has no length."""
    try:
        return len(source)
    except TypeError:
        return 0


def _set_epoch(source: Any, epoch: int) -> None:
    if hasattr(source, "set_epoch"):
        source.set_epoch(epoch)
        return
    for name in ("batch_sampler", "sampler", "dataset"):
        if getattr(source, name, None) is not None:
            _set_epoch(getattr(source, name), epoch)
