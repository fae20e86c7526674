"""Turns the keyword arguments of a launch into a command line, and its answer into handles."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

from dekuper.cancellation import stop_at_exit, stop_if_cancelled
from dekuper.command import DekuperError, Json, answer
from dekuper.runs import Group, Run, _Deadline, _run_of, _to_flags, _warn
from dekuper.sweep_values import text_of

_PHASES_BEFORE_LAUNCH = ("waiting", "hiring")
# With these, the command launches no run, or several.
_NOT_FOR_ONE_RUN = ("check", "eject", "dry_run", "sweep")
_FLAG_NAMES = {"with_packages": "with", "extras": "extra"}


def without(arguments: Mapping[str, Any], *names: str) -> dict[str, Any]:
    return {name: value for name, value in arguments.items() if name not in names}


def name_of(run: str | Run | Group) -> str:
    return run.id if isinstance(run, Run) else run.name if isinstance(run, Group) else run


def task_flags(options: Mapping[str, Any]) -> list[str]:
    """Returns the flags for these options, without those that this package handles itself."""
    own = without(options, "env", "detach", "stop_on_exit", "if_running")
    values = {_FLAG_NAMES.get(name, name): value for name, value in own.items()}
    values.update({name: name_of(value) for name, value in values.items() if isinstance(value, (Run, Group))})
    if choice := options.get("if_running"):
        values[choice] = True
    return _to_flags(**values)


def task_variables(env: Mapping[str, object] | None, is_single: bool = False) -> dict[str, str]:
    """Packs the task's environment variables into one variable for the `dekuper` command.

    They may be secret, and every user of this machine could read them if they were passed as arguments.
    With `is_single`, the command refuses a Slurm array before it orders anything.
    """
    entries = [f"{name}={text_of(value)}" for name, value in (env or {}).items()]
    return {"DEKUPER_TASK_FLAGS": json.dumps({"env": entries, "isSingleRun": is_single})}


def submit(
    command: str, words: Sequence[str], options: Mapping[str, Any], is_single: bool = False, stdin: str = ""
) -> Json:
    """Calls a command that launches runs, and returns its answer."""
    variables = task_variables(options.get("env"), is_single)
    if not options.get("detach"):
        stop_if_cancelled()
        variables["DEKUPER_CALLER_ATTACHED"] = "1"
    submitted: Json = answer([command, "--detach", *task_flags(options), *words], variables, stdin)
    if "expiring" in submitted:
        _warn([submitted["expiring"]])
    return submitted


def attach(submitted: Sequence[Json], options: Mapping[str, Any]) -> list[Run]:
    """Returns the handles of submitted runs, and ties them to this program's life as far as the options say."""
    started = [_run_of(one) for one in submitted]
    if options.get("stop_on_exit"):
        stop_at_exit(started)
    if not options.get("detach"):
        stop_if_cancelled(started)
    return started


def launch(command: str, words: Sequence[str], options: Mapping[str, Any]) -> tuple[Run, Json]:
    """Submits a single run, and returns it with the command's answer. Unless it is detached, it has then started."""
    for name in filter(options.get, _NOT_FOR_ONE_RUN):
        message = f"`{command}` returns one run, so it does not take `{name}`."
        raise DekuperError({"code": "USAGE", "message": message, "hint": "Use the command for that."})
    submitted = submit(command, words, options, is_single=True)
    [started] = attach([submitted], options)
    if options.get("detach") or submitted["phase"] not in _PHASES_BEFORE_LAUNCH:
        return started, submitted
    try:
        status = started._poll_until(lambda phase: phase not in _PHASES_BEFORE_LAUNCH, 1, _Deadline())
    except KeyboardInterrupt:
        started.stop()
        raise
    if not status["leases"]:
        raise DekuperError(status["end"]["error"] or {"code": "WRONG_STATE", "message": status["end"]["words"]})
    return started if "members" in submitted else _run_of(status), submitted
