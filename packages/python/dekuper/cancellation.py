"""Stops a program's runs when it exits, or when a CI service cancels its job."""

from __future__ import annotations

import atexit
import os
import signal
import sys
import threading
import warnings
from collections.abc import Iterable
from types import FrameType
from typing import Any

from dekuper.command import DekuperError, answer
from dekuper.runs import Run

_attached_ids: list[str] = []
_exit_ids: list[str] = []
_previous_handlers: dict[int, Any] = {}


def stop_at_exit(runs: Iterable[Run]) -> None:
    """Stops the runs, with one command, when this program exits."""
    if not _exit_ids:
        atexit.register(_stop, _exit_ids)
    _exit_ids.extend(one for run in runs for one in run._ids())
    # By default, SIGTERM ends Python without running its `atexit` callbacks.
    if _is_main_thread() and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
        signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))


def stop_if_cancelled(runs: Iterable[Run] = ()) -> None:
    """In CI, makes SIGINT and SIGTERM stop these runs before they take their usual effect.

    Call it before a launch too, so that a signal during the launch reaches the command.
    """
    if os.environ.get("CI", "").lower() in ("", "0", "false"):
        return
    _attached_ids.extend(one for run in runs for one in run._ids())
    for number in (signal.SIGINT, signal.SIGTERM):
        if _is_main_thread() and number not in _previous_handlers and signal.getsignal(number) != signal.SIG_IGN:
            _previous_handlers[number] = signal.signal(number, _on_cancel)


def _stop(ids: list[str]) -> None:
    """Stops runs. The command stops none if it cannot find one, as after a deletion, so this then tries each half."""
    try:
        if ids:
            answer(["stop", *ids])
    except DekuperError as error:
        if error.code != "NOT_FOUND":
            raise
        if middle := len(ids) // 2:
            _stop(ids[:middle])
            _stop(ids[middle:])


def _on_cancel(number: int, frame: FrameType | None) -> None:
    ids = _attached_ids.copy()
    _attached_ids.clear()
    try:
        _stop(ids)
    except DekuperError as error:
        warnings.warn(f"The runs of this cancelled job may still be billed: {error}", stacklevel=1)
    previous = _previous_handlers[number]
    if not callable(previous):
        sys.exit(128 + number)
    previous(number, frame)


def _is_main_thread() -> bool:
    """Only the main thread may set signal handlers."""
    return threading.current_thread() is threading.main_thread()
