"""The Python SDK of Dekuper. It plans, runs, follows, stops and fetches tasks by calling the `dekuper` command."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Literal

from dekuper.command import DekuperError, Json, answer
from dekuper.launching import attach, launch, name_of, submit, task_flags, task_variables, without
from dekuper.runs import Group, LogPiece, Run, _run_of, _to_flags
from dekuper.runs import Path as Path
from dekuper.runs import Words as Words
from dekuper.snapshots import commit
from dekuper.sweep_values import sweep_argument, text_of
from dekuper.tuned import export, predict, tune

__all__ = [
    "DekuperError",
    "Group",
    "Json",
    "LogPiece",
    "Run",
    "clear_copies",
    "commit",
    "compare",
    "copies",
    "export",
    "find",
    "find_group",
    "gpus",
    "list_runs",
    "plan",
    "predict",
    "repeat",
    "run",
    "run_commands",
    "sweep",
    "tune",
    "verify",
]


def plan(
    file: Path,
    args: Sequence[object] = (),
    *,
    name: str | None = None,
    gpu: str | None = None,
    cpu: int | None = None,
    memory: str | None = None,
    storage: str | None = None,
    workers: int | str | None = None,
    per_gpu: int | None = None,
    budget: float | str | None = None,
    image: str | None = None,
    input: Words = (),
    exclude_output: Words = (),
    after: str | Run | Group | None = None,
    allow_host: Words = (),
    with_packages: Words = (),
    extras: Words = (),
    image_torch: bool = False,
    apt: Words = (),
    setup: Words = (),
    rebuild: bool = False,
    duration: str | None = None,
    env: Mapping[str, object] | None = None,
    keep: str | None = None,
    signal: str | None = None,
    retries: int | None = None,
    idle: str | None = None,
    hang: str | None = None,
    resume: bool | str = False,
    earlier: bool = False,
    previous: bool = False,
    only: Words = (),
    never: Words = (),
    region: Words = (),
    interruptible: bool = False,
    trust: Literal["anyone"] | None = None,
    trust_saved: bool = False,
    allow: Words = (),
    managed: bool = False,
    controller: Words = (),
    controller_disk: str | None = None,
    share_bucket_login: bool = False,
    slurm: bool = False,
    wait: bool = False,
    values: Mapping[str, Iterable[object]] | None = None,
    max_parallel: int | None = None,
    metric: str | None = None,
    rerun: bool = False,
    only_failed: bool = False,
) -> Json:
    """Returns the price of a task file, script or command, and the providers that would accept it.

    Nothing is launched. The arguments mean the same as for `run`, and with `values` as for `sweep`.
    """
    flags = task_flags(without(locals(), "file", "args", "values"))
    return answer(["plan", *flags, *_sweep_flags(values or {}), *_task_words(file, args)], task_variables(env))


def run(
    file: Path,
    args: Sequence[object] = (),
    *,
    name: str | None = None,
    gpu: str | None = None,
    cpu: int | None = None,
    memory: str | None = None,
    storage: str | None = None,
    workers: int | str | None = None,
    per_gpu: int | None = None,
    budget: float | str | None = None,
    image: str | None = None,
    input: Words = (),
    exclude_output: Words = (),
    after: str | Run | Group | None = None,
    allow_host: Words = (),
    with_packages: Words = (),
    extras: Words = (),
    image_torch: bool = False,
    apt: Words = (),
    setup: Words = (),
    rebuild: bool = False,
    duration: str | None = None,
    env: Mapping[str, object] | None = None,
    to: Path | None = None,
    if_running: Literal["replace", "new"] | None = None,
    wait: bool = False,
    keep: str | None = None,
    signal: str | None = None,
    retries: int | None = None,
    idle: str | None = None,
    hang: str | None = None,
    resume: bool | str = False,
    earlier: bool = False,
    previous: bool = False,
    only: Words = (),
    never: Words = (),
    region: Words = (),
    interruptible: bool = False,
    trust: Literal["anyone"] | None = None,
    trust_saved: bool = False,
    allow: Words = (),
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
    here correspond to the flags of `dekuper run`. For a task with roles, the handle reads as the lead, and its
    `wait`, `extend`, `stop` and `fetch` apply to all members.

    Args:
        file: A task file, a script, or the program of any command, as in `run("torchrun", ["-m", "pkg.train"])`.
        args: The command's arguments. Numbers and paths become text, and lists and dictionaries JSON.
        with_packages: The values of `--with`.
        extras: The values of `--extra`.
        image_torch: Uses the image's torch and Python instead of those that the project pins.
        to: The folder to download the result to.
        if_running: What to do if a run with the same name is still running.
        wait: Waits for a provider to become available.
        detach: Leaves that waiting to the background process, and returns immediately.
        after: A run or a sweep, or its name or id. This one waits unbilled for its success, and starts with its files.
        resume: True to resume the previous run, or the name of the run to resume.
        earlier: Resumes from the files that the run saved before a restart.
        previous: Resumes from the save before the newest, for a script that cannot load that one.
        trust_saved: Loads saved files beside secrets, even if a node that you do not trust held them.
        allow: The kinds of finding that do not stop the launch, such as "sweep-not-read".
        managed: Supervises the run from a controller at a provider instead of from this machine.
        controller: The nodes that may host that controller.
        stop_on_exit: Stops the run when this program exits, unless the program is killed.
    """
    options = without(locals(), "file", "args")
    return launch("run", _task_words(file, args), options)[0]


def sweep(
    file: Path,
    values: Mapping[str, Iterable[object]],
    args: Sequence[object] = (),
    *,
    max_parallel: int | None = None,
    metric: str | None = None,
    name: str | None = None,
    gpu: str | None = None,
    cpu: int | None = None,
    memory: str | None = None,
    storage: str | None = None,
    workers: int | str | None = None,
    per_gpu: int | None = None,
    budget: float | str | None = None,
    image: str | None = None,
    input: Words = (),
    exclude_output: Words = (),
    after: str | Run | Group | None = None,
    allow_host: Words = (),
    with_packages: Words = (),
    extras: Words = (),
    image_torch: bool = False,
    apt: Words = (),
    setup: Words = (),
    rebuild: bool = False,
    duration: str | None = None,
    signal: str | None = None,
    retries: int | None = None,
    idle: str | None = None,
    hang: str | None = None,
    env: Mapping[str, object] | None = None,
    to: Path | None = None,
    if_running: Literal["replace", "new"] | None = None,
    only: Words = (),
    never: Words = (),
    region: Words = (),
    interruptible: bool = False,
    trust: Literal["anyone"] | None = None,
    trust_saved: bool = False,
    allow: Words = (),
    managed: bool = False,
    controller: Words = (),
    controller_disk: str | None = None,
    share_bucket_login: bool = False,
    stop_on_exit: bool = False,
    slurm: bool = False,
    resume: bool = False,
    rerun: bool = False,
    only_failed: bool = False,
    _commands: str = "",
) -> list[Run]:
    """Submits one trial for each combination of `values`, such as `{"lr": [0.1, 0.01]}`.

    The trials are launched in the background, at most `max_parallel` at once. One that has succeeded with the same
    code and data is kept, unless `rerun` is set. With `only_failed`, it is kept even if the code has changed. With
    `resume`, the others continue from their saves. `find_group` returns the sweep as a whole.
    """
    options = without(locals(), "file", "args", "values", "_commands")
    words = [*_sweep_flags(values), *(["--commands=-"] if _commands else []), *_task_words(file, args)]
    return attach(submit("run", words, options, stdin=_commands)["trials"], options)


def run_commands(commands: Iterable[str | Sequence[str]], file: Path | None = None, **options: Any) -> list[Run]:
    """Submits one job for each command, which is a line of shell or a list of arguments.

    All jobs get the project's files and packages, or those of the task file `file`. The options are those of `sweep`.
    `find_group` returns the list as a whole, under `name`, the task file's name or else as "jobs".
    """
    given = [commands] if isinstance(commands, str) else commands
    lines = [command if isinstance(command, str) else shlex.join(command) for command in given]
    for line in lines:
        if len(line.strip().splitlines()) != 1 or line.lstrip().startswith("#") or line.rstrip().endswith("\\"):
            raise DekuperError({"code": "USAGE", "message": f"Got {line[:60]!r}, expected one line with a command."})
    return sweep(file or "", {}, _commands="\n".join(line.strip() for line in lines) + "\n", **options)


def repeat(earlier: Run | Path, args: Sequence[object] = (), **options: Any) -> Run:
    """Launches a run again, with the code, variables and package versions that it had.

    `earlier` is a run, its name or its result folder, and `args` are added to its command. The options are those of
    `run` that `dekuper repeat` has, and `files`.
    """
    named = earlier.id if isinstance(earlier, Run) else os.fspath(earlier)
    return launch("repeat", _task_words(named, args), options)[0]


def compare(one: str | Run, other: str | Run, *metrics: str) -> Json:
    """Returns the `differences` between two runs, and their `metrics`, each with both `values`."""
    compared: Json = answer(["show", *_to_flags(metric=metrics), "--", name_of(one), name_of(other)])
    return compared


def find(name: str) -> Run:
    """Returns the run with this name or id."""
    status = answer(["show", "--", name])
    if "trials" in status:
        raise DekuperError({"code": "NOT_FOUND", "message": f"{name} is a sweep.", "hint": "Call find_group."})
    return _run_of(status)


def find_group(name: str) -> Group:
    """Returns the sweep or job array with this name."""
    status = answer(["show", "--", name], {"DEKUPER_POLLING": "1"})
    if "trials" not in status:
        kind = "has roles" if "members" in status else "is a single run"
        raise DekuperError({"code": "NOT_FOUND", "message": f"{name} {kind}.", "hint": "Call find."})
    return Group(name)


def list_runs(*, project: Path | None = None, name: str | None = None) -> list[Json]:
    """Describes your runs, newest first. In `name`, `*` matches anything. `find` turns an entry's `id` into a handle."""
    listed: list[Json] = answer(["list", *_to_flags(project=project, name=name)])
    return listed


def gpus(*wanted: str) -> list[Json]:
    """Lists the market's GPUs with their prices, cheapest first, or only those that match, such as "H100:8"."""
    offered: list[Json] = answer(["gpus", "--", *wanted])["gpus"]
    return offered


def verify(
    path: Path,
    *,
    receipt: Path | None = None,
    strict: bool = False,
    task: str | None = None,
    payer: str | None = None,
    extract: Path | None = None,
) -> Json:
    """Checks a result, or one of its files, against its receipt and the chain.

    `isVerified` has the verdict. The keyword arguments correspond to the flags of `dekuper verify`.
    """
    flags = _to_flags(**without(locals(), "path"))
    checked: Json = answer(["verify", *flags, "--", os.fspath(path)])
    return checked


def copies() -> list[Json]:
    """Lists the copies of run data, such as checkpoints, that this machine stores in addition to results.

    Each entry has its size in `bytes` and its expiry in `keptUntil`, which is `None` for a checkpoint: those stay.
    """
    found: list[Json] = answer(["copies", "list"])["copies"]
    return found


def clear_copies(*runs: str) -> Json:
    """Deletes the local copies of the given ended runs, or of all ended runs, without asking for confirmation.

    The deleted checkpoints may not exist anywhere else.
    """
    cleared: Json = answer(["copies", "clear", "--", *runs])
    return cleared


def _sweep_flags(values: Mapping[str, Iterable[object]]) -> list[str]:
    return [f"--sweep={sweep_argument(name, choices)}" for name, choices in values.items()]


def _task_words(file: Path, args: Sequence[object]) -> list[str]:
    if isinstance(args, (str, bytes)):
        hint = "Write a list, with one item for each argument."
        raise DekuperError({"code": "USAGE", "message": f"The arguments {args!r} are one text.", "hint": hint})
    return ["--", os.fspath(file), *map(text_of, args)] if file or args else []
