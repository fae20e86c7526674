"""Uses a model that `dekuper tune` has trained."""

from __future__ import annotations

import os
from typing import Literal

from dekuper.cancellation import stop_if_cancelled
from dekuper.command import answer
from dekuper.runs import Path, Run, _run_of, _to_flags, _warn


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
) -> Run:
    """Submits a run that labels or answers each row of `file` with the model of the run `tuned`.

    The keyword arguments correspond to the flags of `dekuper predict`. The run's `fetch` returns `predictions`, which
    has the counts, any scores and the paths of both files.
    """
    flags = _to_flags(text=text, prompt=prompt, messages=messages, label=label)
    flags += _to_flags(sheet=sheet, encoding=encoding, format=format, skip_bad_rows=skip_bad_rows)
    flags += _to_flags(runners_up=runners_up, system_message=system_message, max_tokens=max_tokens)
    flags += _to_flags(name=name, gpu=gpu, budget=budget, to=to, wait=wait)
    model = tuned.id if isinstance(tuned, Run) else tuned
    stop_if_cancelled()
    submitted = answer(["predict", "--detach", *flags, "--", model, os.fspath(file)], {"DEKUPER_CALLER_ATTACHED": "1"})
    started = _run_of(submitted)
    stop_if_cancelled([started])
    _warn(submitted["data"]["warnings"])
    return started
