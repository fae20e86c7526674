"""Reads the checkpoints of release 0.2.0, which saved a provider's first loop in the single file `dekuper-PROVIDER.pt`.

Releases 0.3.0 to 0.6.0 left a placeholder of that name beside their checkpoint folders. Loading it raises `SystemExit`.
"""

from __future__ import annotations

import inspect
import pickle
from pathlib import Path
from typing import Any

import torch

from dekuper.torch.errors import TrainingError


class SingleFileCheckpoint:
    def __init__(self, root: Path, provider: int) -> None:
        self._provider = provider
        self._path = root / f"dekuper-{provider}.pt"

    def read(self) -> dict[str, Any] | None:
        """Returns the checkpoint's `parts`, its step `counts` and its `steps` by origin, or None if there is none.

        The file is memory-mapped if torch supports that, so the processes share one copy of it.
        """
        if not self._path.exists():
            return None
        options = {"mmap": True} if "mmap" in inspect.signature(torch.load).parameters else {}
        try:
            state = torch.load(str(self._path), map_location="cpu", weights_only=False, **options)
        except (pickle.UnpicklingError, RuntimeError, EOFError, OSError, SystemExit) as cause:
            raise TrainingError(f"{self._path} is damaged. Start a new run.") from cause
        syncs = state["syncs"]
        if not syncs:
            return {**state, "steps": {"0.alone": state["counts"][0]}}
        unsent = {f"{self._provider}.unsent": syncs["unsent_steps"]}
        return {**state, "steps": {**syncs["replica"]["version"]["steps"], **unsent}}

    def delete(self) -> None:
        self._path.unlink(missing_ok=True)
