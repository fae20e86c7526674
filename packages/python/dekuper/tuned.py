"""Fine-tunes a model without code, and uses it."""

from __future__ import annotations

import os
from typing import Any, Literal

from dekuper.launching import launch, name_of, without
from dekuper.runs import Path, Run, _warn


def tune(data: Path, **options: Any) -> Run:
    """Submits a run that fine-tunes a model on a file or a folder of images.

    The options are the flags of `dekuper tune`, such as `label="Team"` or `learning_rate=1e-4`, and those of `run`.
    The run's `fetch` returns `model`, which has the scores and the model's path.
    """
    started, submitted = launch("tune", ["--", os.fspath(data)], options)
    _warn(submitted["data"]["warnings"])
    return started


def predict(
    tuned: str | Run,
    file: Path,
    *,
    text: str | None = None,
    prompt: str | None = None,
    messages: str | None = None,
    label: str | None = None,
    sheet: str | None = None,
    encoding: str | None = None,
    format: Literal["table", "headerless", "lines"] | None = None,
    skip_bad_rows: bool = False,
    runners_up: int | None = None,
    system_message: str | None = None,
    max_tokens: int | None = None,
    name: str | None = None,
    gpu: str | None = None,
    budget: float | str | None = None,
    to: Path | None = None,
    wait: bool = False,
    **options: Any,
) -> Run:
    """Submits a run that labels or answers each row of `file` with the model of the run `tuned`.

    The keyword arguments correspond to the flags of `dekuper predict`. The run's `fetch` returns `predictions`, which
    has the counts, any scores and the paths of both files.
    """
    options.update(without(locals(), "tuned", "file", "options"))
    started, submitted = launch("predict", ["--", name_of(tuned), os.fspath(file)], options)
    _warn(submitted["data"]["warnings"])
    return started


def export(tuned: str | Run, **options: Any) -> Run:
    """Submits a run that turns the model of the run `tuned` into merged weights or a GGUF file.

    The options are the flags of `dekuper export`, such as `format="gguf"`. The run's `fetch` returns `export`.
    """
    return launch("export", ["--", name_of(tuned)], options)[0]
