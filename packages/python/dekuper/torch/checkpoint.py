"""Schedules a training loop's checkpoints, writes them in the background, and retains the newest complete one."""

from __future__ import annotations

import os
import shutil
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from dekuper.snapshots import _announce_save
from dekuper.torch import archive
from dekuper.torch.errors import TrainingError
from dekuper.torch.older_formats import SingleFileCheckpoint
from dekuper.torch.ranks import RankGroup
from dekuper.torch.tensors import local_size_bytes

MAX_STALL_FRACTION = 0.02
"""The largest fraction of wall time for which saving checkpoints may stall training."""
MAX_WRITE_FRACTION = 0.1
"""The largest fraction of wall time spent writing checkpoints, including in the background."""
MIN_SAVE_INTERVAL_SECONDS = 5.0
CGROUP_MEMORY_LIMIT_FILES = ("/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes")
WRITER_THREAD_NAME = "dekuper-save"
MAX_MEMORY_FRACTION = 0.8
"""The fraction of the worker's memory limit that may be in use once tensors are copied for a background save."""
TensorsByKey = dict


class Checkpoint:
    """The checkpoints of a training loop, each in a numbered folder.

    `.metadata` is written last, so a folder without that file is incomplete and is never restored.
    """

    def __init__(self, root: Path, provider: int, series: int) -> None:
        self._series_folder = root / f"dekuper-{provider}" / f"loop-{series}"
        self.single_file = SingleFileCheckpoint(root, provider) if series == 0 else None
        self._latest_number = RankGroup().compute_on_rank_zero(self._find_latest_number)
        self._writer_thread: threading.Thread | None = None
        self._write_error: TrainingError | None = None
        self._next_save_at: float | None = None
        # Import it now, because an import in the writer thread could deadlock with one in the training
        # script.
        archive.import_distributed_checkpoint()
        self._delete_other_checkpoints()

    @property
    def exists(self) -> bool:
        return self._latest_number > 0

    @property
    def folder(self) -> Path:
        return self._series_folder / f"checkpoint-{self._latest_number}"

    @property
    def is_due(self) -> bool:
        """Whether it is time to save the next checkpoint.

        The first one is due immediately, because a provider restarts a failed command only if it has saved
        something new.
        """
        return self._next_save_at is None or time.monotonic() >= self._next_save_at

    @property
    def is_writing(self) -> bool:
        return self._writer_thread is not None and self._writer_thread.is_alive()

    def save(self, collect: Callable[[], tuple[TensorsByKey, TensorsByKey]], blocking: bool) -> None:
        """Saves a checkpoint, in the background if possible.

        All ranks must call it. `collect` returns the tensors that the next training step modifies, which a
        background save must copy first, and the tensors that never change.

        The save blocks if the caller asks for that, or if any rank lacks the memory for the copy. The first
        save also blocks, so that errors surface immediately.
        """
        ranks = RankGroup()
        self._finish_pending_write(ranks)
        started_at = time.monotonic()
        mutable, immutable = collect()
        is_low_on_memory = not _has_memory_for(sum(map(local_size_bytes, mutable.values())))
        self._latest_number += 1
        with ranks.propagate_errors(), self._wrap_write_errors():
            self.folder.mkdir(parents=True, exist_ok=True)
        is_first_save = self._next_save_at is None
        if ranks.any(blocking or is_first_save or is_low_on_memory):
            self._write({**mutable, **immutable}, ranks, started_at, None)
            self._finish_pending_write(ranks)
            return
        entries = {**{key: tensor.to("cpu", copy=True) for key, tensor in mutable.items()}, **immutable}
        self._writer_thread = threading.Thread(target=self._write, args=(entries, ranks, started_at, time.monotonic()))
        self._writer_thread.name = WRITER_THREAD_NAME
        self._writer_thread.start()

    def wait(self) -> None:
        if self._writer_thread:
            self._writer_thread.join()

    def _finish_pending_write(self, ranks: RankGroup) -> None:
        """Waits for the background write, and raises on all ranks if it failed on any of them."""
        self.wait()
        ranks.raise_if_any_failed(str(self._write_error) if self._write_error else None, self._write_error)

    @contextmanager
    def _wrap_write_errors(self) -> Iterator[None]:
        try:
            yield
        except archive.checkpoint_error_types() as cause:
            raise TrainingError(f"Cannot save {self.folder}: {archive.summarize_error(cause)}") from cause

    def _write(
        self, entries: TensorsByKey, ranks: RankGroup, started_at: float, training_resumed_at: float | None
    ) -> None:
        try:
            with self._wrap_write_errors():
                archive.write(self.folder, entries, ranks.background_group)
                if self.single_file:
                    self.single_file.delete()
        except TrainingError as error:
            self._write_error = error
            return
        finally:
            entries.clear()
        self._delete_other_checkpoints()
        _announce_save()
        self._schedule_next_save(started_at, training_resumed_at)

    def _schedule_next_save(self, started_at: float, training_resumed_at: float | None) -> None:
        """Schedules the next save late enough that both stalling and writing stay within their time budgets.

        The first save's stall is ignored. It blocks for the whole write, whereas later saves usually block
        only while they copy the tensors.
        """
        now = time.monotonic()
        is_first_save = self._next_save_at is None
        stall_seconds = 0 if is_first_save else (training_resumed_at or now) - started_at
        write_seconds = now - started_at
        self._next_save_at = started_at + max(
            MIN_SAVE_INTERVAL_SECONDS, stall_seconds / MAX_STALL_FRACTION, write_seconds / MAX_WRITE_FRACTION
        )

    def _find_latest_number(self) -> int:
        metadata_files = self._series_folder.glob("checkpoint-*/.metadata")
        return max((int(file.parent.name.split("-")[1]) for file in metadata_files), default=0)

    def _delete_other_checkpoints(self) -> None:
        for folder in self._series_folder.glob("checkpoint-*"):
            if folder != self.folder:
                # Ignore errors, because the worker's other processes delete the same folder concurrently.
                shutil.rmtree(folder, ignore_errors=True)


def _has_memory_for(size_bytes: int) -> bool:
    """Returns whether every process of this worker can allocate `size_bytes` on top of its peak memory use."""
    # Windows has no `resource` module, and users may run their scripts there, so import it late.
    import resource

    peak_bytes = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024
    for path in CGROUP_MEMORY_LIMIT_FILES:
        # Skip a file that is missing or that contains "max", which means unlimited.
        with suppress(OSError, ValueError):
            processes = int(os.environ.get("LOCAL_WORLD_SIZE", "1"))
            limit_bytes = int(Path(path).read_text())
            return (peak_bytes + size_bytes) * processes < MAX_MEMORY_FRACTION * limit_bytes
    return True


def _wait_for_writers() -> None:
    """Waits for background checkpoint writes to finish before this process forks.

    A forked DataLoader worker would inherit the open checkpoint file, and the provider's snapshots treat an
    open file as incomplete.
    """
    for thread in threading.enumerate():
        if thread.name == WRITER_THREAD_NAME and thread is not threading.current_thread():
            thread.join()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_wait_for_writers)
