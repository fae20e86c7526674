"""The Python SDK of Dekuper. It plans, runs, follows, stops and fetches tasks by calling the `dekuper` command."""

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

# These aliases use `Union` because pods import this package with their image's Python, which may be 3.8.
Path = Union[str, "os.PathLike[str]"]
Words = Union[str, "Sequence[str]"]
"""One value or a list of values, for a command-line flag that can be repeated."""

_PHASES_BEFORE_LAUNCH = ("waiting", "hiring")
_MAX_LONG_POLL_SECONDS = 300


@dataclass(frozen=True)
class LogPiece:
    """Text that a worker has printed. It may end in the middle of a line."""

    worker: int
    text: str


@dataclass(frozen=True)
class Run:
    """A handle to a run on the market. The run continues after this program exits."""

    id: str
    name: str

    def show(self, *metrics: str) -> Json:
        """Returns the run's status, including its phase, workers and cost.

        `figures` contains the given metrics, or the losses by default. A failed run may also have `advice`.
        """
        return answer(["show", self.id, *(f"--metric={name}" for name in metrics)])

    def follow(self) -> Iterator[LogPiece]:
        """Yields the run's log from the beginning, and keeps following it until the task's command exits."""
        for event in events(["logs", self.id, "--follow"]):
            if event["event"] == "log":
                yield LogPiece(event["worker"], event["text"])

    def wait(self, seconds_between_looks: float = 2) -> Json:
        """Waits until the run has ended, even if it changes providers, and returns the same status as `show`.

        By then, the result has been downloaded to this machine. For a managed run, call `fetch` to download
        it. `seconds_between_looks` is the polling interval. For a run that another machine supervises, it grows
        to 15 seconds.
        """
        status = self._poll_until(lambda phase: phase in ("ended", "warm"), seconds_between_looks)
        if advice := status.get("advice"):
            warnings.warn(f"{self.name}: {advice['cause']} Next, {advice['change']}.", stacklevel=2)
        return status

    def extend(self, by: str) -> Json:
        """Extends the run by a duration such as `4h`, even if that exceeds its budget."""
        return answer(["extend", self.id, by])

    def move(self, to: str | None = None) -> Json:
        """Moves the run to the provider `to`, or by default to the best other provider."""
        return answer(["move", self.id, *_to_flags(to=to)])

    def stop(self, *, now: bool = False) -> Json:
        """Stops the run. With `now`, billing ends immediately, and the latest output is lost."""
        return answer(["stop", self.id, *(["--now"] if now else [])])

    def fetch(self, to: Path | None = None) -> Json:
        """Waits for the run to end, then downloads and verifies its result.

        The returned `outputPath` is the folder that contains the files.
        """
        self.wait()
        return _fetch_and_warn(["fetch", self.id, *_to_flags(to=to)])

    def fetch_checkpoint(self, to: Path | None = None) -> Json:
        """Downloads the run's newest checkpoint, even while it is running.

        The returned `path` is the folder that contains the files.
        """
        return _fetch_and_warn(["fetch", self.id, "--checkpoint", *_to_flags(to=to)])

    def fetch_earlier(self, to: Path | None = None) -> Json:
        """Downloads the files that the run saved before it was restarted, moved or resumed.

        This also works while it is running. The returned `path` is the folder that contains the files.
        """
        return _fetch_and_warn(["fetch", self.id, "--earlier", *_to_flags(to=to)])

    def _poll_until(self, is_target_phase: Callable[[str], bool], seconds: float) -> Json:
        """Waits until the run's phase matches, and reports each of its warnings once.

        Each `show` after the first is a long poll. It ends when the run changes, or after a growing timeout, because
        some warnings come only from the provider.
        """
        env = {"DEKUPER_POLLING": "1"}
        timeout = seconds
        reported: set[str] = set()
        while True:
            asked_at = time.monotonic()
            status = answer(["show", self.id], env)
            messages = [warning["message"] for warning in status.get("warnings", ())]
            _warn(message for message in messages if message not in reported)
            reported.update(messages)
            if is_target_phase(status["phase"]):
                return status
            is_managed = "controller" in status and not status["controller"]["isGone"]
            # If the background process that supervises the run has died, start a new one.
            if status["supervisor"] is None and status["project"] is not None and not is_managed:
                answer(["attach", "--detach", self.id])
            timeout = min(_MAX_LONG_POLL_SECONDS, 2 * max(1, timeout))
            env["DEKUPER_LONG_POLL"] = json.dumps({"phase": status["phase"], "interval": seconds, "timeout": timeout})
            time.sleep(max(0, asked_at + seconds - time.monotonic()))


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
    exclude_output: Words = (),
    after: str | Run | None = None,
    allow_host: Words = (),
    with_packages: Words = (),
    extras: Words = (),
    apt: Words = (),
    setup: Words = (),
    duration: str | None = None,
    env: Mapping[str, str] | None = None,
    keep: str | None = None,
    signal: str | None = None,
    resume: bool | str = False,
    earlier: bool = False,
    previous: bool = False,
    only: Words = (),
    never: Words = (),
    region: Words = (),
    interruptible: bool = False,
    trust: Literal["anyone"] | None = None,
    trust_saved: bool = False,
    managed: bool = False,
    controller: Words = (),
    controller_disk: str | None = None,
    share_bucket_login: bool = False,
    slurm: bool = False,
) -> Json:
    """Returns the price of a task file, script or command, and the providers that would accept it.

    Nothing is launched. The arguments mean the same as for `run`.
    """
    flags = _to_flags(gpu=gpu, duration=duration, keep=keep, only=only, never=never, region=region)
    flags += _to_flags(cpu=cpu, memory=memory, storage=storage, workers=workers, budget=budget, image=image)
    flags += _to_flags(input=input, exclude_output=exclude_output, allow_host=allow_host, interruptible=interruptible)
    flags += _to_flags(**{"with": with_packages}, extra=extras, apt=apt, setup=setup)
    flags += _to_flags(signal=signal, trust=trust, slurm=slurm)
    flags += _to_flags(after=after.id if isinstance(after, Run) else after)
    flags += _to_flags(resume=resume, earlier=earlier, previous=previous)
    flags += _to_flags(trust_saved=trust_saved, managed=managed, controller=controller)
    flags += _to_flags(controller_disk=controller_disk, share_bucket_login=share_bucket_login)
    return answer(["plan", *flags, "--", os.fspath(file), *args], _encode_task_env(env))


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
    exclude_output: Words = (),
    after: str | Run | None = None,
    allow_host: Words = (),
    with_packages: Words = (),
    extras: Words = (),
    apt: Words = (),
    setup: Words = (),
    duration: str | None = None,
    env: Mapping[str, str] | None = None,
    to: Path | None = None,
    if_running: Literal["replace", "new"] | None = None,
    wait: bool = False,
    keep: str | None = None,
    signal: str | None = None,
    resume: bool | str = False,
    earlier: bool = False,
    previous: bool = False,
    only: Words = (),
    never: Words = (),
    region: Words = (),
    interruptible: bool = False,
    trust: Literal["anyone"] | None = None,
    trust_saved: bool = False,
    managed: bool = False,
    controller: Words = (),
    controller_disk: str | None = None,
    share_bucket_login: bool = False,
    detach: bool = False,
    stop_on_exit: bool = False,
    slurm: bool = False,
) -> Run:
    """Launches a run without asking for confirmation, and returns once the task has started.

    A background process then supervises the run and downloads its result. Arguments that are not listed
    here correspond to the flags of `dekuper run`.

    Args:
        file: A task file, a script, or the program of any command, as in `run("torchrun", ["-m", "pkg.train"])`.
        with_packages: The values of `--with`.
        extras: The values of `--extra`.
        to: The folder to download the result to.
        if_running: What to do if a run with the same name is still running.
        wait: Waits for a provider to become available.
        detach: Leaves that waiting to the background process, and returns immediately.
        after: A run, or its name or id. This one waits unbilled for its success, and starts with its files.
        resume: True to resume the previous run, or the name of the run to resume.
        earlier: Resumes from the files that the run saved before a restart.
        previous: Resumes from the save before the newest, for a script that cannot load that one.
        trust_saved: Loads saved files beside secrets, even if a node that you do not trust held them.
        managed: Supervises the run from a controller at a provider instead of from this machine.
        controller: The nodes that may host that controller.
        stop_on_exit: Stops the run when this program exits, unless the program is killed.
    """
    flags = _to_flags(gpu=gpu, duration=duration, keep=keep, only=only, never=never, region=region)
    flags += _to_flags(cpu=cpu, memory=memory, storage=storage, workers=workers, budget=budget, image=image)
    flags += _to_flags(input=input, exclude_output=exclude_output, allow_host=allow_host, interruptible=interruptible)
    flags += _to_flags(**{"with": with_packages}, extra=extras, apt=apt, setup=setup)
    flags += _to_flags(signal=signal, trust=trust, slurm=slurm)
    flags += _to_flags(after=after.id if isinstance(after, Run) else after)
    flags += _to_flags(resume=resume, earlier=earlier, previous=previous)
    flags += _to_flags(trust_saved=trust_saved, managed=managed, controller=controller)
    flags += _to_flags(controller_disk=controller_disk, share_bucket_login=share_bucket_login)
    submitted = _submit(file, args, env, if_running, [*flags, *_to_flags(to=to, wait=wait)], is_single=True)
    started = _run_from_submission(submitted, stop_on_exit)
    if detach or submitted["phase"] not in _PHASES_BEFORE_LAUNCH:
        return started
    try:
        status = started._poll_until(lambda phase: phase not in _PHASES_BEFORE_LAUNCH, 1)
    except KeyboardInterrupt:
        started.stop()
        raise
    if not status["leases"]:
        raise DekuperError(status["end"]["error"] or {"code": "WRONG_STATE", "message": status["end"]["words"]})
    return Run(status["id"], status["name"])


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
    exclude_output: Words = (),
    after: str | Run | None = None,
    allow_host: Words = (),
    with_packages: Words = (),
    extras: Words = (),
    apt: Words = (),
    setup: Words = (),
    duration: str | None = None,
    signal: str | None = None,
    env: Mapping[str, str] | None = None,
    to: Path | None = None,
    if_running: Literal["replace", "new"] | None = None,
    only: Words = (),
    never: Words = (),
    region: Words = (),
    interruptible: bool = False,
    trust: Literal["anyone"] | None = None,
    trust_saved: bool = False,
    managed: bool = False,
    controller: Words = (),
    controller_disk: str | None = None,
    share_bucket_login: bool = False,
    stop_on_exit: bool = False,
    slurm: bool = False,
) -> list[Run]:
    """Submits one trial for each combination of `values`, such as `{"lr": [0.1, 0.01]}`.

    The trials are launched in the background.
    """
    texts = {name: [str(value) for value in choices] for name, choices in values.items()}
    if any("," in text for choices in texts.values() for text in choices):
        raise DekuperError({"code": "USAGE", "message": "A value of a sweep cannot hold a comma."})
    sweep_arguments = [f"{name}={','.join(choices)}" for name, choices in texts.items()]
    flags = _to_flags(gpu=gpu, duration=duration, to=to, only=only, never=never, region=region, sweep=sweep_arguments)
    flags += _to_flags(cpu=cpu, memory=memory, storage=storage, workers=workers, budget=budget, image=image)
    flags += _to_flags(input=input, exclude_output=exclude_output, allow_host=allow_host, interruptible=interruptible)
    flags += _to_flags(**{"with": with_packages}, extra=extras, apt=apt, setup=setup)
    flags += _to_flags(signal=signal, trust=trust, slurm=slurm)
    flags += _to_flags(after=after.id if isinstance(after, Run) else after)
    flags += _to_flags(trust_saved=trust_saved, managed=managed, controller=controller)
    flags += _to_flags(controller_disk=controller_disk, share_bucket_login=share_bucket_login)
    return [
        _run_from_submission(trial, stop_on_exit) for trial in _submit(file, args, env, if_running, flags)["trials"]
    ]


def find(name: str) -> Run:
    """Returns the run with this name or id."""
    status = answer(["show", "--", name])
    return Run(status["id"], status["name"])


def copies() -> list[Json]:
    """Lists the copies of run data, such as checkpoints, that this machine stores in addition to results.

    Each entry has its size in `bytes` and its expiry in `keptUntil`.
    """
    found: list[Json] = answer(["copies", "list"])["copies"]
    return found


def clear_copies(*runs: str) -> Json:
    """Deletes the local copies of the given ended runs, or of all ended runs, without asking for confirmation.

    The deleted checkpoints may not exist anywhere else.
    """
    cleared: Json = answer(["copies", "clear", "--", *runs])
    return cleared


def _warn(texts: Iterable[str]) -> None:
    for text in texts:
        warnings.warn(text, stacklevel=4)


def _fetch_and_warn(arguments: Sequence[str]) -> Json:
    fetched: Json = answer(arguments)
    _warn(f"Left out {file['path']}: {file.get('words', file['reason'])}." for file in fetched.get("skipped", ()))
    return fetched


def _submit(
    file: Path,
    args: Sequence[str],
    env: Mapping[str, str] | None,
    if_running: str | None,
    flags: Sequence[str],
    is_single: bool = False,
) -> Json:
    choice = [f"--{if_running}"] if if_running else []
    variables = _encode_task_env(env, is_single)
    submitted: Json = answer(["run", "--detach", *choice, *flags, "--", os.fspath(file), *args], variables)
    if "expiring" in submitted:
        _warn([submitted["expiring"]])
    return submitted


def _run_from_submission(submitted: Json, stop_on_exit: bool) -> Run:
    started = Run(submitted["id"], submitted["name"])
    if stop_on_exit:
        atexit.register(started.stop)
        # By default, SIGTERM ends Python without running its `atexit` callbacks.
        if threading.current_thread() is threading.main_thread() and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
            signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    return started


def _to_flags(**values: float | Path | Sequence[str] | None) -> list[str]:
    """Converts keyword arguments to command-line flags of the same names. A list repeats its flag for each item."""
    flags = []
    for name, value in values.items():
        flag = f"--{name.replace('_', '-')}"
        if isinstance(value, bool):
            if value:
                flags.append(flag)
        elif isinstance(value, (int, float)):
            flags.append(f"{flag}={value}")
        elif isinstance(value, (str, os.PathLike)):
            flags.append(f"{flag}={os.fspath(value)}")
        elif value:
            flags.extend(f"{flag}={item}" for item in value)
    return flags


def _encode_task_env(env: Mapping[str, str] | None, is_single: bool = False) -> dict[str, str]:
    """Packs the task's environment variables into one variable for the `dekuper` command.

    They may be secret, and every user of this machine could read them if they were passed as arguments.
    With `is_single`, the command refuses a Slurm array before it orders anything.
    """
    entries = [f"{name}={value}" for name, value in (env or {}).items()]
    return {"DEKUPER_TASK_FLAGS": json.dumps({"env": entries, "isSingleRun": is_single})}
