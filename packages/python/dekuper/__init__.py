"""The Python SDK of Dekuper. It plans, runs, follows, stops and fetches tasks by calling the `dekuper` command."""

from __future__ import annotations

import json
import os
import shlex
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Literal

from dekuper.cancellation import stop_at_exit, stop_if_cancelled
from dekuper.command import DekuperError, Json, answer
from dekuper.runs import Group, LogPiece, Run, _Deadline, _run_of, _to_flags, _warn
from dekuper.runs import Path as Path
from dekuper.runs import Words as Words
from dekuper.snapshots import commit
from dekuper.sweep_values import sweep_argument
from dekuper.tuned import predict

__all__ = [
    "DekuperError",
    "Group",
    "Json",
    "LogPiece",
    "Run",
    "clear_copies",
    "commit",
    "copies",
    "find",
    "find_group",
    "plan",
    "predict",
    "run",
    "run_commands",
    "sweep",
]

_PHASES_BEFORE_LAUNCH = ("waiting", "hiring")


def plan(
    file: Path,
    args: Sequence[str] = (),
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
    apt: Words = (),
    setup: Words = (),
    rebuild: bool = False,
    duration: str | None = None,
    env: Mapping[str, str] | None = None,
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
) -> Json:
    """Returns the price of a task file, script or command, and the providers that would accept it.

    Nothing is launched. The arguments mean the same as for `run`.
    """
    flags = _to_flags(gpu=gpu, duration=duration, keep=keep, only=only, never=never, region=region)
    flags += _to_flags(cpu=cpu, memory=memory, storage=storage, workers=workers, budget=budget, image=image)
    flags += _to_flags(input=input, exclude_output=exclude_output, allow_host=allow_host, interruptible=interruptible)
    flags += _to_flags(**{"with": with_packages}, extra=extras, apt=apt, setup=setup, rebuild=rebuild)
    flags += _to_flags(signal=signal, trust=trust, slurm=slurm, per_gpu=per_gpu, retries=retries, idle=idle, hang=hang)
    flags += _to_flags(name=name, after=_name_of(after))
    flags += _to_flags(resume=resume, earlier=earlier, previous=previous)
    flags += _to_flags(trust_saved=trust_saved, allow=allow, managed=managed, controller=controller)
    flags += _to_flags(controller_disk=controller_disk, share_bucket_login=share_bucket_login)
    return answer(["plan", *flags, "--", os.fspath(file), *args], _encode_task_env(env))


def run(
    file: Path,
    args: Sequence[str] = (),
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
    apt: Words = (),
    setup: Words = (),
    rebuild: bool = False,
    duration: str | None = None,
    env: Mapping[str, str] | None = None,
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
        with_packages: The values of `--with`.
        extras: The values of `--extra`.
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
    flags = _to_flags(gpu=gpu, duration=duration, keep=keep, only=only, never=never, region=region)
    flags += _to_flags(cpu=cpu, memory=memory, storage=storage, workers=workers, budget=budget, image=image)
    flags += _to_flags(input=input, exclude_output=exclude_output, allow_host=allow_host, interruptible=interruptible)
    flags += _to_flags(**{"with": with_packages}, extra=extras, apt=apt, setup=setup, rebuild=rebuild)
    flags += _to_flags(signal=signal, trust=trust, slurm=slurm, per_gpu=per_gpu, retries=retries, idle=idle, hang=hang)
    flags += _to_flags(name=name, after=_name_of(after))
    flags += _to_flags(resume=resume, earlier=earlier, previous=previous)
    flags += _to_flags(trust_saved=trust_saved, allow=allow, managed=managed, controller=controller)
    flags += _to_flags(controller_disk=controller_disk, share_bucket_login=share_bucket_login)
    flags += _to_flags(to=to, wait=wait)
    submitted = _submit(file, args, env, if_running, flags, is_single=True, detach=detach)
    [started] = _runs_from_submission([submitted], stop_on_exit, detach)
    if detach or submitted["phase"] not in _PHASES_BEFORE_LAUNCH:
        return started
    try:
        status = started._poll_until(lambda phase: phase not in _PHASES_BEFORE_LAUNCH, 1, _Deadline())
    except KeyboardInterrupt:
        started.stop()
        raise
    if not status["leases"]:
        raise DekuperError(status["end"]["error"] or {"code": "WRONG_STATE", "message": status["end"]["words"]})
    return started if "members" in submitted else _run_of(status)


def sweep(
    file: Path,
    values: Mapping[str, Iterable[object]],
    args: Sequence[str] = (),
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
    apt: Words = (),
    setup: Words = (),
    rebuild: bool = False,
    duration: str | None = None,
    signal: str | None = None,
    retries: int | None = None,
    idle: str | None = None,
    hang: str | None = None,
    env: Mapping[str, str] | None = None,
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
    sweep_arguments = [sweep_argument(key, choices) for key, choices in values.items()]
    flags = _to_flags(gpu=gpu, duration=duration, to=to, only=only, never=never, region=region, sweep=sweep_arguments)
    flags += _to_flags(cpu=cpu, memory=memory, storage=storage, workers=workers, budget=budget, image=image)
    flags += _to_flags(input=input, exclude_output=exclude_output, allow_host=allow_host, interruptible=interruptible)
    flags += _to_flags(**{"with": with_packages}, extra=extras, apt=apt, setup=setup, rebuild=rebuild)
    flags += _to_flags(signal=signal, trust=trust, slurm=slurm, per_gpu=per_gpu, retries=retries, idle=idle, hang=hang)
    flags += _to_flags(name=name, after=_name_of(after))
    flags += _to_flags(trust_saved=trust_saved, allow=allow, managed=managed, controller=controller)
    flags += _to_flags(controller_disk=controller_disk, share_bucket_login=share_bucket_login)
    flags += _to_flags(resume=resume, rerun=rerun, only_failed=only_failed, max_parallel=max_parallel, metric=metric)
    submitted = _submit(file, args, env, if_running, flags, commands=_commands)
    return _runs_from_submission(submitted["trials"], stop_on_exit)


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


def _name_of(earlier: str | Run | Group | None) -> str | None:
    return earlier.id if isinstance(earlier, Run) else earlier.name if isinstance(earlier, Group) else earlier


def _submit(
    file: Path,
    args: Sequence[str],
    env: Mapping[str, str] | None,
    if_running: str | None,
    flags: Sequence[str],
    is_single: bool = False,
    detach: bool = False,
    commands: str = "",
) -> Json:
    choice = [f"--{if_running}"] if if_running else []
    variables = _encode_task_env(env, is_single)
    if not detach:
        stop_if_cancelled()
        variables["DEKUPER_CALLER_ATTACHED"] = "1"
    listed = ["--commands=-"] if commands else []
    task = ["--", os.fspath(file), *args] if file else []
    submitted: Json = answer(["run", "--detach", *choice, *flags, *listed, *task], variables, commands)
    if "expiring" in submitted:
        _warn([submitted["expiring"]])
    return submitted


def _runs_from_submission(submitted: Sequence[Json], stop_on_exit: bool, detach: bool = False) -> list[Run]:
    started = [_run_of(one) for one in submitted]
    if stop_on_exit:
        stop_at_exit(started)
    if not detach:
        stop_if_cancelled(started)
    return started


def _encode_task_env(env: Mapping[str, str] | None, is_single: bool = False) -> dict[str, str]:
    """Packs the task's environment variables into one variable for the `dekuper` command.

    They may be secret, and every user of this machine could read them if they were passed as arguments.
    With `is_single`, the command refuses a Slurm array before it orders anything.
    """
    entries = [f"{name}={value}" for name, value in (env or {}).items()]
    return {"DEKUPER_TASK_FLAGS": json.dumps({"env": entries, "isSingleRun": is_single})}
