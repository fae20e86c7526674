"""Plans, runs, follows, stops and fetches tasks, by way of the `dekuper` command."""

from __future__ import annotations

import atexit
import json
import os
import signal
import sys
import threading
import time
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal, Union

from dekuper.command import DekuperError, Json, answer, events
from dekuper.snapshots import commit

__all__ = [
    "DekuperError",
    "Json",
    "LogPiece",
    "Run",
    "clear_copies",
    "commit",
    "copies",
    "find",
    "plan",
    "run",
    "sweep",
]

# Pods import this package with the Python of their image, which may be 3.8.
Path = Union[str, "os.PathLike[str]"]
Words = Union[str, "Sequence[str]"]

_BEFORE_ORDER = ("waiting", "hiring")


@dataclass(frozen=True)
class LogPiece:
    """Text that a worker has printed. It may end in the middle of a line."""

    worker: int
    text: str


@dataclass(frozen=True)
class Run:
    """A run on the market. It continues when this program ends."""

    id: str
    name: str

    def show(self, *metrics: str) -> Json:
        """Returns its phase, workers, money, `figures` (its losses, or these metrics), and after a failure `advice`."""
        return answer(["show", self.id, *(f"--metric={name}" for name in metrics)])

    def follow(self) -> Iterator[LogPiece]:
        """Yields its log from the beginning, until its command has ended."""
        for event in events(["logs", self.id, "--follow"]):
            if event["event"] == "log":
                yield LogPiece(event["worker"], event["text"])

    def wait(self, seconds_between_looks: float = 2) -> Json:
        """Waits until it has ended, through all moves and replacements. Returns the same as `show`.

        Its result is here then. That of a managed run comes with `fetch`.
        """
        shown = self._show_when(lambda phase: phase in ("ended", "warm"), seconds_between_looks)
        if advice := shown.get("advice"):
            warnings.warn(f"{self.name}: {advice['cause']} Next, {advice['change']}.", stacklevel=2)
        return shown

    def extend(self, by: str) -> Json:
        """Adds time, such as `4h`, also beyond its budget."""
        return answer(["extend", self.id, by])

    def move(self, to: str | None = None) -> Json:
        """Moves it to another provider, by default the best one."""
        return answer(["move", self.id, *_flags(to=to)])

    def stop(self, *, now: bool = False) -> Json:
        """Ends it. With `now`, the pay stops at once, and the last output is lost."""
        return answer(["stop", self.id, *(["--now"] if now else [])])

    def fetch(self, to: Path | None = None) -> Json:
        """Waits for its end, downloads its result and checks it. `outputPath` has the files."""
        self.wait()
        return _fetched(["fetch", self.id, *_flags(to=to)])

    def fetch_checkpoint(self, to: Path | None = None) -> Json:
        """Downloads its newest checkpoint, also while it runs. `path` has the files."""
        return _fetched(["fetch", self.id, "--checkpoint", *_flags(to=to)])

    def fetch_earlier(self, to: Path | None = None) -> Json:
        """Downloads what it had saved before a restart, a move or a resume, also while it runs. `path` has the files."""
        return _fetched(["fetch", self.id, "--earlier", *_flags(to=to)])

    def _show_when(self, is_reached: Callable[[str], bool], seconds: float) -> Json:
        told: set[str] = set()
        while True:
            shown = answer(["show", self.id], {"DEKUPER_POLLING": "1"})
            messages = [warning["message"] for warning in shown.get("warnings", ())]
            _warn(message for message in messages if message not in told)
            told.update(messages)
            if is_reached(shown["phase"]):
                return shown
            is_managed = "controller" in shown and not shown["controller"]["isGone"]
            if shown["supervisor"] is None and shown["project"] is not None and not is_managed:  # it has died
                answer(["attach", "--detach", self.id])
            time.sleep(seconds)


def plan(
    file: Path,
    args: Sequence[str] = (),
    *,
    gpu: str | None = None,
    cpu: int | None = None,
    memory: str | None = None,
    storage: str | None = None,
    workers: int | str | None = None,
    budget: float | str | None = None,
    image: str | None = None,
    input: Words = (),
    allow_host: Words = (),
    duration: str | None = None,
    env: Mapping[str, str] | None = None,
    keep: str | None = None,
    resume: bool | str = False,
    earlier: bool = False,
    only: Words = (),
    never: Words = (),
    region: Words = (),
    interruptible: bool = False,
    managed: bool = False,
    controller: Words = (),
    controller_disk: str | None = None,
    share_bucket_login: bool = False,
) -> Json:
    """Returns the price of a task file, a script or a command, and who would take it. Launches nothing."""
    flags = _flags(gpu=gpu, duration=duration, keep=keep, only=only, never=never, region=region)
    flags += _flags(cpu=cpu, memory=memory, storage=storage, workers=workers, budget=budget, image=image)
    flags += _flags(input=input, allow_host=allow_host, interruptible=interruptible, resume=resume, earlier=earlier)
    flags += _flags(managed=managed, controller=controller)
    flags += _flags(controller_disk=controller_disk, share_bucket_login=share_bucket_login)
    return answer(["plan", *flags, "--", os.fspath(file), *args], _own(env))


def run(
    file: Path,
    args: Sequence[str] = (),
    *,
    gpu: str | None = None,
    cpu: int | None = None,
    memory: str | None = None,
    storage: str | None = None,
    workers: int | str | None = None,
    budget: float | str | None = None,
    image: str | None = None,
    input: Words = (),
    allow_host: Words = (),
    duration: str | None = None,
    env: Mapping[str, str] | None = None,
    to: Path | None = None,
    if_running: Literal["replace", "new"] | None = None,
    wait: bool = False,
    keep: str | None = None,
    resume: bool | str = False,
    earlier: bool = False,
    only: Words = (),
    never: Words = (),
    region: Words = (),
    interruptible: bool = False,
    managed: bool = False,
    controller: Words = (),
    controller_disk: str | None = None,
    share_bucket_login: bool = False,
    detach: bool = False,
    stop_on_exit: bool = False,
) -> Run:
    """Launches a run without a question, and returns when the task has started.

    `file` is a task file, a script, or the program of any command, as in `run("torchrun", ["-m", "pkg.train"])`.
    A background supervisor then follows the run, and brings its result to `to`. `if_running` decides what happens to a
    running run of this name. With `wait`, it waits for a free provider, and with `detach` it does so in the background.
    `resume` is true, or names a run; with `earlier`, it takes that run's save from before a restart.
    `stop_on_exit` stops the run when this program ends, unless it is killed.
    With `managed`, a controller at a provider supervises it instead. `controller` names the nodes that may run that.
    """
    flags = _flags(gpu=gpu, duration=duration, keep=keep, only=only, never=never, region=region)
    flags += _flags(cpu=cpu, memory=memory, storage=storage, workers=workers, budget=budget, image=image)
    flags += _flags(input=input, allow_host=allow_host, interruptible=interruptible, resume=resume, earlier=earlier)
    flags += _flags(managed=managed, controller=controller)
    flags += _flags(controller_disk=controller_disk, share_bucket_login=share_bucket_login)
    submitted = _submit(file, args, env, if_running, [*flags, *_flags(to=to, wait=wait)])
    started = _run_of(submitted, stop_on_exit)
    if detach or submitted["phase"] not in _BEFORE_ORDER:
        return started
    try:
        shown = started._show_when(lambda phase: phase not in _BEFORE_ORDER, 1)
    except KeyboardInterrupt:
        started.stop()
        raise
    if not shown["leases"]:
        raise DekuperError(shown["end"]["error"] or {"code": "WRONG_STATE", "message": shown["end"]["words"]})
    return Run(shown["id"], shown["name"])


def sweep(
    file: Path,
    values: Mapping[str, Sequence[object]],
    args: Sequence[str] = (),
    *,
    gpu: str | None = None,
    cpu: int | None = None,
    memory: str | None = None,
    storage: str | None = None,
    workers: int | str | None = None,
    budget: float | str | None = None,
    image: str | None = None,
    input: Words = (),
    allow_host: Words = (),
    duration: str | None = None,
    env: Mapping[str, str] | None = None,
    to: Path | None = None,
    if_running: Literal["replace", "new"] | None = None,
    only: Words = (),
    never: Words = (),
    region: Words = (),
    interruptible: bool = False,
    managed: bool = False,
    controller: Words = (),
    controller_disk: str | None = None,
    share_bucket_login: bool = False,
    stop_on_exit: bool = False,
) -> list[Run]:
    """Submits a trial for each combination of `values`, such as `{"lr": [0.1, 0.01]}`. They launch in the background."""
    texts = {name: [str(value) for value in some] for name, some in values.items()}
    if any("," in text for some in texts.values() for text in some):
        raise DekuperError({"code": "USAGE", "message": "A value of a sweep cannot hold a comma."})
    swept = [f"{name}={','.join(some)}" for name, some in texts.items()]
    flags = _flags(gpu=gpu, duration=duration, to=to, only=only, never=never, region=region, sweep=swept)
    flags += _flags(cpu=cpu, memory=memory, storage=storage, workers=workers, budget=budget, image=image)
    flags += _flags(input=input, allow_host=allow_host, interruptible=interruptible)
    flags += _flags(managed=managed, controller=controller)
    flags += _flags(controller_disk=controller_disk, share_bucket_login=share_bucket_login)
    return [_run_of(trial, stop_on_exit) for trial in _submit(file, args, env, if_running, flags)["trials"]]


def find(name: str) -> Run:
    """Returns the run with this name or id."""
    shown = answer(["show", "--", name])
    return Run(shown["id"], shown["name"])


def copies() -> list[Json]:
    """Returns what this machine keeps of runs beside their results, with `bytes` and `keptUntil`."""
    found: list[Json] = answer(["copies", "list"])["copies"]
    return found


def clear_copies(*runs: str) -> Json:
    """Deletes the copies of these ended runs, or of all, without a question. Their checkpoints may be the only ones."""
    cleared: Json = answer(["copies", "clear", "--", *runs])
    return cleared


def _warn(texts: Iterable[str]) -> None:
    for text in texts:
        warnings.warn(text, stacklevel=4)


def _fetched(words: Sequence[str]) -> Json:
    fetched: Json = answer(words)
    _warn(f"Left out {one['path']}: {one.get('words', one['reason'])}." for one in fetched.get("skipped", ()))
    return fetched


def _submit(
    file: Path, args: Sequence[str], env: Mapping[str, str] | None, if_running: str | None, flags: Sequence[str]
) -> Json:
    choice = [f"--{if_running}"] if if_running else []
    submitted: Json = answer(["run", "--detach", *choice, *flags, "--", os.fspath(file), *args], _own(env))
    _warn([submitted["expiring"]] if "expiring" in submitted else [])
    return submitted


def _run_of(submitted: Json, stop_on_exit: bool) -> Run:
    started = Run(submitted["id"], submitted["name"])
    if stop_on_exit:
        atexit.register(started.stop)
        # Without a handler, SIGTERM skips what is registered.
        if threading.current_thread() is threading.main_thread() and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
            signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    return started


def _flags(**values: float | Path | Sequence[str] | None) -> list[str]:
    """Turns arguments into the flags of the same names. A list repeats its flag."""
    words = []
    for name, value in values.items():
        flag = f"--{name.replace('_', '-')}"
        if isinstance(value, bool):
            words.extend([flag] if value else [])
        elif isinstance(value, (int, float)):
            words.append(f"{flag}={value}")
        elif isinstance(value, (str, os.PathLike)):
            words.append(f"{flag}={os.fspath(value)}")
        elif value:
            words.extend(f"{flag}={each}" for each in value)
    return words


def _own(env: Mapping[str, str] | None) -> dict[str, str]:
    """Hands over the task's variables. In the command's arguments, every user of the machine could read them."""
    return {"DEKUPER_TASK_FLAGS": json.dumps({"env": [f"{name}={value}" for name, value in (env or {}).items()]})}
