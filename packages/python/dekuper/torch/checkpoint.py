"""Keeps the newest whole save of one loop, writes the next in the background, and says when that is due."""

from __future__ import annotations

import inspect
import os
import pickle
import shutil
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import torch

from dekuper.snapshots import _announce_save
from dekuper.torch import archive
from dekuper.torch.errors import TrainingError
from dekuper.torch.ranks import Ranks
from dekuper.torch.tensors import bytes_of

TIME_SHARE = 0.02
"""Of the time for which saves may hold up the steps."""
WRITING_SHARE = 0.1
MIN_SECONDS = 5.0
MEMORY_LIMITS = ("/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes")
THREAD = "dekuper-save"
Entries = dict  # tensors by their keys


class Checkpoint:
    """Each save is a numbered folder, and `.metadata` its last file. By that, a start tells whether it is whole."""

    def __init__(self, root: Path, provider: int, series: int) -> None:
        self._series = root / f"dekuper-{provider}" / f"loop-{series}"
        self._old_file = root / f"dekuper-{provider}.pt" if series == 0 else None
        self._number = Ranks().from_first(self._newest)
        self._writer: threading.Thread | None = None
        self._failure: TrainingError | None = None
        self._due_at: float | None = None
        archive.import_dcp()  # An import in the background could deadlock with one of the script.
        self._prune()

    @property
    def exists(self) -> bool:
        return self._number > 0

    @property
    def folder(self) -> Path:
        return self._series / f"checkpoint-{self._number}"

    @property
    def is_due(self) -> bool:
        """The first save is due at once: a provider restarts only a command that has saved something new."""
        return self._due_at is None or time.monotonic() >= self._due_at

    @property
    def is_writing(self) -> bool:
        return self._writer is not None and self._writer.is_alive()

    def read_old_file(self) -> dict[str, Any] | None:
        """Reads a checkpoint of release 0.2.0. Where torch can map the file, the processes share its memory."""
        if self._old_file is None or not self._old_file.exists():
            return None
        options = {"mmap": True} if "mmap" in inspect.signature(torch.load).parameters else {}
        try:
            return torch.load(str(self._old_file), map_location="cpu", weights_only=False, **options)
        except (pickle.UnpicklingError, RuntimeError, EOFError, OSError, SystemExit) as cause:
            raise TrainingError(f"{self._old_file} is damaged. Start a new run.") from cause

    def save(self, collect: Callable[[], tuple[Entries, Entries]], can_wait: bool) -> None:
        """`collect` returns tensors that the next step changes, and those that stay. All processes must call it.

        It writes in the background, from a copy of the changing ones, unless `can_wait` or memory is short.
        The first save is never in the background, so that its errors come at once.
        """
        ranks = Ranks()
        self._check(ranks)
        since, (changing, steady) = time.monotonic(), collect()
        is_short = not _has_room_for(sum(map(bytes_of, changing.values())))
        self._number += 1
        with ranks.failing_together(), self._writing():
            self.folder.mkdir(parents=True, exist_ok=True)
        if ranks.maxima(can_wait or self._due_at is None or is_short)[0]:
            self._write({**changing, **steady}, ranks, since, None)
            self._check(ranks)
            return
        entries = {**{key: tensor.to("cpu", copy=True) for key, tensor in changing.items()}, **steady}
        self._writer = threading.Thread(target=self._write, args=(entries, ranks, since, time.monotonic()))
        self._writer.name = THREAD
        self._writer.start()

    def wait(self) -> None:
        if self._writer:
            self._writer.join()

    def _check(self, ranks: Ranks) -> None:
        self.wait()
        ranks.raise_any(str(self._failure) if self._failure else None, self._failure)

    @contextmanager
    def _writing(self) -> Iterator[None]:
        try:
            yield
        except archive.failures() as cause:
            raise TrainingError(f"Cannot save {self.folder}: {archive.reason(cause)}") from cause

    def _write(self, entries: Entries, ranks: Ranks, since: float, steps_go_on_at: float | None) -> None:
        try:
            with self._writing():
                archive.write(self.folder, entries, ranks.background_group)
                if self._old_file and self._due_at is None and ranks.rank == 0:
                    _leave_note_for_old_release(self._old_file)
        except TrainingError as error:
            self._failure = error
            return
        finally:
            entries.clear()
        self._prune()
        _announce_save()
        now = time.monotonic()
        # The first save takes as long as a later one's writing, and not as its copying.
        held_up = 0 if self._due_at is None else (steps_go_on_at or now) - since
        self._due_at = since + max(MIN_SECONDS, held_up / TIME_SHARE, (now - since) / WRITING_SHARE)

    def _newest(self) -> int:
        whole = self._series.glob("checkpoint-*/.metadata")
        return max((int(file.parent.name.split("-")[1]) for file in whole), default=0)

    def _prune(self) -> None:
        for folder in self._series.glob("checkpoint-*"):
            if folder != self.folder:
                shutil.rmtree(folder, ignore_errors=True)  # The worker's other processes do the same.


class _TooNew:
    def __reduce__(self) -> tuple[Any, ...]:
        note = "dekuper: this file is only a note. The checkpoint is the folder beside it"
        return sys.exit, (f"{note}, and a run needs Dekuper 0.3 or newer at its provider to resume it.",)


def _leave_note_for_old_release(path: Path) -> None:
    """Release 0.2.0 knows only this file. Without it, that release would train from the beginning."""
    torch.save(_TooNew(), partial := path.with_suffix(".new"))
    os.replace(partial, path)


def _has_room_for(size: int) -> bool:
    """Says whether each process of the worker can take so many bytes more than it has ever had."""
    import resource  # Windows lacks it, where scripts may run at home.

    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024
    for path in MEMORY_LIMITS:
        with suppress(OSError, ValueError):  # "max" is no limit.
            return (peak + size) * int(os.environ.get("LOCAL_WORLD_SIZE", "1")) < 0.8 * int(Path(path).read_text())
    return True


def _wait_for_writers() -> None:
    """A DataLoader's new worker would inherit the open file, and a node takes an open file for half-written."""
    for thread in threading.enumerate():
        if thread.name == THREAD and thread is not threading.current_thread():
            thread.join()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_wait_for_writers)
