"""Handles to runs and to groups of runs. Each method calls the `dekuper` command."""

from __future__ import annotations

import csv
import json
import math
import os
import time
import warnings
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Literal, Union

from dekuper.command import DekuperError, Json, answer, events, printed_lines

# These aliases use `Union` because pods import this package with their image's Python, which may be 3.8.
Path = Union[str, "os.PathLike[str]"]
Words = Union[str, "Sequence[str]"]
"""One value or a list of values, for a command-line flag that can be repeated."""

_MAX_LONG_POLL_SECONDS = 300
_NEXT_START_SECONDS = 120
"""How long to wait for another machine to start the next trial of its group. Nothing shows whether it still can."""


class _Deadline:
    """The end of a time limit that several waits share."""

    def __init__(self, seconds: float | None = None) -> None:
        self._at = time.monotonic() + (math.inf if seconds is None else seconds)

    def left(self) -> float:
        return max(0, self._at - time.monotonic())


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

    def metrics(self, *names: str) -> dict[str, float]:
        """Returns the last value of the given metrics, or by default of those in `show`. It may be NaN."""
        status = self.show(*names)
        last: dict[str, Json] = {}
        for name, points in [*status["figures"].items(), *status["nonFiniteFigures"].items()]:
            last[name] = max(points[-1], last.get(name, points[-1]), key=lambda point: point["step"])
        return {name: float(point["value"]) for name, point in last.items()}

    def curves(self, *names: str) -> dict[str, dict[float, float]]:
        """Returns the value at every step for the same metrics as `metrics`, whereas `show` thins a long curve."""
        if not self.metrics(*names):
            return {}
        rows = csv.reader(printed_lines(["show", self.id, "--csv", *_to_flags(metric=names)]))
        columns = next(rows, [])[1:]
        curves: dict[str, dict[float, float]] = {name: {} for name in columns}
        for step, *cells in rows:
            for name, cell in zip(columns, cells):
                if cell:
                    curves[name][float(step)] = float(cell)
        return curves

    def stacks(self) -> list[Json]:
        """Returns the `stacks` of each worker's Python threads, without disturbing them. Those of ranks have a `place`."""
        workers: list[Json] = answer(["stacks", self.id])["workers"]
        return workers

    def stats(self) -> list[Json]:
        """Returns what each worker of a running task uses: processors, memory, disk and GPUs."""
        workers: list[Json] = answer(["stats", self.id])["workers"]
        return workers

    def follow(self) -> Iterator[LogPiece]:
        """Yields the run's log from the beginning, and keeps following it until the task's command exits."""
        for event in events(["logs", self.id, "--follow"]):
            if event["event"] == "log":
                yield LogPiece(event["worker"], event["text"])

    def wait(self, seconds_between_looks: float = 2, *, check: bool = True, timeout: float | None = None) -> Json:
        """Waits until the run has ended, even if it changes providers, and returns the same status as `show`.

        Raises `DekuperError` unless the run has succeeded and its whole result is on this machine. With
        `check=False`, it returns however the run has ended, and downloads nothing itself. `seconds_between_looks` is the
        polling interval. For a run that another machine supervises, it grows to 15 seconds. If the run has not ended
        after `timeout` seconds, this raises `TIMED_OUT`, and the run continues.
        """
        status = self._poll_until(lambda phase: phase in ("ended", "warm"), seconds_between_looks, _Deadline(timeout))
        if not check:
            if advice := status.get("advice"):
                warnings.warn(f"{self.name}: {advice['cause']} Next, {advice['change']}.", stacklevel=2)
            return status
        # A controller leaves the result at the provider, and so does a supervisor that died or ran out of disk space.
        if status["statement"] is not None and not status["isDelivered"]:
            _fetch_and_warn(["fetch", self.id])
            status = answer(["show", self.id], {"DEKUPER_POLLING": "1"})
        end = status["end"] or {"kind": "unknown", "words": "The run has ended without a result."}
        if end["kind"] != "succeeded":
            raise _run_failed(self.name, end["words"], status)
        if not status["isDelivered"]:
            _fetch_and_warn(["fetch", self.id])
        return status

    def extend(self, by: str) -> Json:
        """Extends the run by a duration such as `4h`, even if that exceeds its budget."""
        return answer(["extend", self.id, by])

    def move(self, to: str | None = None, *, leave: str | None = None, trust: Literal["anyone"] | None = None) -> Json:
        """Moves the run to the provider `to`, or by default to the best other. Of several, it moves from `leave`."""
        return answer(["move", self.id, *_to_flags(to=to, trust=trust, **{"from": leave})])

    def stop(self, *, now: bool = False) -> Json:
        """Stops the run. With `now`, billing ends immediately, and the latest output is lost."""
        return answer(["stop", self.id, *(["--now"] if now else [])])

    def fetch(self, to: Path | None = None, *, check: bool = True) -> Json:
        """Waits for the run to end, then downloads and verifies its result.

        The returned `outputPath` is the folder that contains the files. After a success, `checkpoint` has the `path` of
        the final checkpoint. If the run has not succeeded, or its result is incomplete, this downloads what there is
        and raises `DekuperError`, unless `check` is false.
        """
        self.wait(check=False)
        result = _fetch_and_warn(["fetch", self.id, *_to_flags(to=to)])
        return _checked(self.name, result) if check else result

    def fetch_files(self, *paths: str, to: Path | None = None, checkpoint: bool = False) -> Json:
        """Waits for the run to end, and downloads only these files, folders or patterns of its output.

        With `checkpoint`, it takes them from the newest checkpoint, and does not wait. The returned `path` is the folder
        that contains the `files`.
        """
        if not checkpoint:
            self.wait(check=False)
        return _fetch_and_warn(["fetch", *_to_flags(to=to, checkpoint=checkpoint), "--", self.id, *(paths or ["."])])

    def fetch_checkpoint(self, to: Path | None = None, *, previous: bool = False) -> Json:
        """Downloads the run's newest checkpoint, or the `previous` one, even while it is running.

        The returned `path` is the folder that contains the files. `older` is set if they are from an earlier copy,
        because the provider has deleted the last checkpoint or does not answer.
        """
        fetched = _fetch_and_warn(["fetch", self.id, "--previous" if previous else "--checkpoint", *_to_flags(to=to)])
        if "older" in fetched:
            warnings.warn(f"{self.name}: This is an earlier copy, and may not be the last checkpoint.", stacklevel=2)
        return fetched

    def fetch_earlier(self, to: Path | None = None) -> Json:
        """Downloads the files that the run saved before it was restarted, moved or resumed.

        This also works while it is running. The returned `path` is the folder that contains the files.
        """
        return _fetch_and_warn(["fetch", self.id, "--earlier", *_to_flags(to=to)])

    def delete(self, *, force: bool = False) -> Json:
        """Deletes the run's data at its providers and on this machine. Result folders stay.

        Without `force`, it raises `DekuperError` if a checkpoint or an unfetched result would be lost. It warns of the
        providers that have not confirmed, and returns them as `pending`.
        """
        return _delete(self._ids(), force)

    def _ids(self) -> list[str]:
        return [self.id]

    def _poll_until(self, is_target_phase: Callable[[str], bool], seconds: float, deadline: _Deadline) -> Json:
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
            if deadline.left() == 0:
                raise _timed_out(self.name)
            is_managed = "controller" in status and not status["controller"]["isGone"]
            # If the background process that supervises the run has died, start a new one.
            if status["supervisor"] is None and status["project"] is not None and not is_managed:
                answer(["attach", "--detach", *self._ids()])
            time.sleep(min(deadline.left(), max(0, asked_at + seconds - time.monotonic())))
            timeout = min(_MAX_LONG_POLL_SECONDS, 2 * max(1, timeout), deadline.left())
            env["DEKUPER_LONG_POLL"] = json.dumps({"phase": status["phase"], "interval": seconds, "timeout": timeout})


@dataclass(frozen=True)
class _RunWithRoles(Run):
    """A handle to a task with roles. It reads as the lead, whose outcome is the group's, and acts on all members."""

    _members: tuple[tuple[str, Run], ...]
    """Each member's host name and run, the lead first."""

    def show(self, *metrics: str) -> Json:
        """Returns the lead's status, with the status of all `members` and their total `cost`."""
        return self._join([run.show(*metrics) for _, run in self._members])

    def wait(self, seconds_between_looks: float = 2, *, check: bool = True, timeout: float | None = None) -> Json:
        deadline = _Deadline(timeout)
        statuses = [run.wait(seconds_between_looks, check=False, timeout=deadline.left()) for _, run in self._members]
        if check:
            for (_, run), status in zip(self._members[1:], statuses[1:]):
                if status["statement"] is not None and not status["isDelivered"]:
                    _fetch_and_warn(["fetch", run.id])
            statuses[0] = super().wait(seconds_between_looks)
        return self._join(statuses)

    def extend(self, by: str) -> Json:
        """Extends the members that are running. `more` is the most that it costs for all of them."""
        extended = []
        for _, run in self._members[1:]:
            status = answer(["show", run.id], {"DEKUPER_POLLING": "1"})
            if status["leases"] and status["end"] is None:
                extended.append(run.extend(by))
        # The lead comes last, because its supervisor would pass its new deadline on to the others, on top of `by`.
        extended.insert(0, super().extend(by))
        more = str(sum(int(one["more"] or 0) for one in extended))
        return {"name": self.name, "more": more, "timeLimitAt": extended[0]["timeLimitAt"], "members": extended}

    def stop(self, *, now: bool = False) -> Json:
        stopped: Json = answer(["stop", *self._ids(), *_to_flags(now=now)])
        return {**stopped["stopped"][0], **stopped} if "stopped" in stopped else stopped

    def fetch(self, to: Path | None = None, *, check: bool = True) -> Json:
        """Returns the lead's result, with the results of all `members` that have run. `to` gets a folder for each."""
        statuses = self.wait(check=False)["members"]
        results = []
        for (member, run), status in zip(self._members, statuses):
            if status["leases"] or run.id == self.id:
                flags = _to_flags(to=None if to is None else os.path.join(to, member))
                results.append({**_fetch_and_warn(["fetch", run.id, *flags]), "member": member})
        result = {**results[0], "members": results}
        return _checked(self.name, result) if check else result

    def _join(self, statuses: Sequence[Json]) -> Json:
        members = [{**status, "member": member} for (member, _), status in zip(self._members, statuses)]
        cost = str(sum(int(status["cost"]) for status in members))
        return {**members[0], "name": self.name, "cost": cost, "members": members}

    def _ids(self) -> list[str]:
        return [run.id for _, run in self._members]


def _run_of(status: Json) -> Run:
    """Returns the handle for an answer of `show` or of `run --detach`."""
    members = tuple((one["member"], Run(one["id"], one["name"])) for one in status.get("members", ()))
    return _RunWithRoles(members[0][1].id, status["name"], members) if members else Run(status["id"], status["name"])


@dataclass(frozen=True)
class Group:
    """A handle to a sweep, an array or a list. Like the command, it looks its name up from the working directory."""

    name: str

    def show(self, metric: str | None = None) -> Json:
        """Returns the `trials`, best first, each with its `values`, `value` and `cost`, and the total `cost`.

        `isStranded` is true if trials wait without a supervisor, which `wait` starts again. A trial's `conditions` say
        if its result cannot be stored. `notStarted` counts the trials that wait on another machine.
        """
        return answer(["show", *_to_flags(metric=metric), "--", self.name])

    def runs(self) -> list[Run]:
        """Returns the run of each trial, best first."""
        return [Run(trial["id"], trial["name"]) for trial in self.show()["trials"]]

    def wait(self, seconds_between_looks: float = 2, *, check: bool = True, timeout: float | None = None) -> Json:
        """Waits until all trials have ended, and returns the same status as `show`.

        It then raises `DekuperError` if a trial has not succeeded or its result is missing, unless `check` is false.
        After `timeout` seconds it raises `TIMED_OUT`, and the trials continue. If another machine has submitted the
        group, and starts none of its waiting trials for two minutes, those count as not succeeded.
        """
        deadline, next_start = _Deadline(timeout), _Deadline(_NEXT_START_SECONDS)
        while True:
            states = self._states()
            # Trials start in their order, so waiting for the last few takes few commands, however many there are.
            if pending := [trial for trial in states["trials"] if trial["phase"] not in ("ended", "warm")]:
                last = _Trial(pending[-1]["id"], pending[-1]["name"], self.name)
                last.wait(seconds_between_looks, check=False, timeout=deadline.left())
                next_start = _Deadline(_NEXT_START_SECONDS)
            elif not states["notStarted"]["count"] or states["notStarted"]["isStopped"] or not next_start.left():
                break
            elif not deadline.left():
                raise _timed_out(self.name)
            else:
                time.sleep(min(deadline.left(), seconds_between_looks))
        failures = _absent_failures(states) if check else []
        spared = ""
        for trial in states["trials"] if check else ():
            if trial["end"] and trial["end"]["kind"] == "not-launched":
                spared = f' The others: {trial["end"]["words"]} To launch them all anyway, add allow="failing-alike".'
                continue
            if trial["isDelivered"] and trial["end"]:
                failures += [] if trial["end"]["kind"] == "succeeded" else [trial["name"]]
                continue
            try:
                Run(trial["id"], trial["name"]).wait(seconds_between_looks)
            except DekuperError as error:
                if error.code != "RUN_FAILED":
                    raise
                failures.append(trial["name"])
        status = self.show()
        if failures:
            raise _run_failed(self.name, _describe_failures(failures) + spared, status)
        return status

    def extend(self, by: str) -> Json:
        """Extends each running trial by a duration such as `4h`, even if that exceeds its budget."""
        return answer(["extend", self.name, by])

    def move(self, to: str | None = None) -> Json:
        """Moves each running trial to the provider `to`, or by default to the best other provider."""
        return answer(["move", self.name, *_to_flags(to=to)])

    def stop(self, *, now: bool = False) -> Json:
        """Stops all trials. With `now`, billing ends immediately, and the latest output is lost."""
        return answer(["stop", self.name, *_to_flags(now=now)])

    def fetch(self, to: Path | None = None, *, check: bool = True) -> Json:
        """Waits for all trials, then downloads and verifies their results. `to` gets a folder for each.

        It then raises `DekuperError` if a trial has not succeeded or its result is incomplete, unless `check` is false.
        """
        status = self.wait(check=False)
        fetched: Json = answer(["fetch", self.name, *_to_flags(to=to)])
        failures = [trial["name"] for trial in fetched["trials"] if _problem_of(trial)] + fetched["skipped"]
        failures += _absent_failures(status)
        if check and failures:
            raise _run_failed(self.name, _describe_failures(failures), fetched)
        return fetched

    def fetch_files(self, *paths: str, to: Path | None = None) -> Json:
        """Waits for all trials, and downloads only these paths of their outputs. `to` gets a folder for each."""
        self.wait(check=False)
        return answer(["fetch", *_to_flags(to=to), "--", self.name, *(paths or ["."])])

    def delete(self, *, force: bool = False) -> Json:
        """Deletes all trials, as `Run.delete` does."""
        return _delete([self.name], force)

    def _states(self) -> Json:
        return answer(["show", "--", self.name], {"DEKUPER_POLLING": "1"})


@dataclass(frozen=True)
class _Trial(Run):
    """A trial whose lost supervisor is replaced for its whole sweep, since the trials before it must run first."""

    _sweep: str

    def _ids(self) -> list[str]:
        return [self._sweep]


def _delete(names: Sequence[str], force: bool) -> Json:
    deleted: Json = answer(["delete", "--", *names], confirms=force)
    _warn(f"{one['provider']} has not confirmed a deletion: {one['reason']}" for one in deleted["pending"])
    return deleted


def _timed_out(name: str) -> DekuperError:
    message, hint = f"{name} has not ended in time.", "It continues. Wait again, or call stop."
    return DekuperError({"code": "TIMED_OUT", "message": message, "hint": hint, "retryable": True})


def _absent_failures(group: Json) -> list[str]:
    """Describes the trials that have not succeeded, and are not among a group's `trials`."""
    deleted = sum(kind != "succeeded" for kind in group["deleted"]["ends"])
    counts = {"not started": group["notStarted"]["count"], "deleted": deleted}
    return [f"{count} {state}" for state, count in counts.items() if count]


def _describe_failures(names: Sequence[str], most: int = 10) -> str:
    more = f" and {len(names) - most} more" if len(names) > most else ""
    return f"These trials have not succeeded: {', '.join(names[:most])}{more}."


def _problem_of(result: Json) -> str | None:
    """Says why an answer of `fetch` is no success."""
    if "problem" in result:
        return str(result["problem"]["message"])
    if result["outcome"] is None:
        return "The run has ended without a result."
    if result["outcome"] != "Success":
        return f"The run has ended with {result['outcome']}, exit code {result['exitCode']}."
    return None


def _checked(name: str, result: Json) -> Json:
    if problem := _problem_of(result):
        raise _run_failed(name, problem, result)
    return result


def _run_failed(name: str, words: str, returned: Json) -> DekuperError:
    """Returns the error for a run that has not succeeded. Its `details` are what `check=False` would return."""
    advice = returned.get("advice")
    hint = f"{advice['cause']} Next, {advice['change']}." if advice else "With check=False, this call returns instead."
    return DekuperError({"code": "RUN_FAILED", "message": f"{name}: {words}", "hint": hint, "details": returned})


def _warn(texts: Iterable[str]) -> None:
    for text in texts:
        warnings.warn(text, stacklevel=4)


def _fetch_and_warn(arguments: Sequence[str]) -> Json:
    fetched: Json = answer(arguments)
    _warn(f"Left out {file['path']}: {file.get('words', file['reason'])}." for file in fetched.get("skipped", ()))
    return fetched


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
