"""Runs the `dekuper` command, and reads its stream of events."""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import tempfile
from collections.abc import Generator, Mapping, Sequence
from typing import IO, Any, Dict

Json = Dict[str, Any]


class DekuperError(Exception):
    """An error reported by the `dekuper` command. docs/reference/errors.md explains each `code`."""

    def __init__(self, error: Json) -> None:
        self.code: str = error["code"]
        self.hint: str = error.get("hint", "")
        self.details: Json = error.get("details", {})
        self.retryable: bool = error.get("retryable", False)
        super().__init__(f"{error['message']} {self.hint}".strip())


def _start(
    words: Sequence[str], env: Mapping[str, str] | None, stdin: IO[bytes] | int, stderr: IO[str]
) -> subprocess.Popen[str]:
    program = shlex.split(os.environ.get("DEKUPER_COMMAND", "dekuper"))
    variables = {**os.environ, "DEKUPER_CALLER": "python", **(env or {})}
    try:
        return subprocess.Popen(
            [*program, *words], stdin=stdin, stdout=subprocess.PIPE, stderr=stderr, env=variables, encoding="utf-8"
        )
    except FileNotFoundError as cause:
        message = f"There is no command {program[0]}."
        hint = "Install it, or name it in DEKUPER_COMMAND."
        raise DekuperError({"code": "PART_MISSING", "message": message, "hint": hint}) from cause


def _no_answer(stderr_file: IO[str]) -> DekuperError:
    stderr_file.seek(0)
    message = f"The command ended without an answer: {stderr_file.read()[-2000:]}"
    return DekuperError({"code": "INTERNAL", "message": message})


def printed_lines(words: Sequence[str]) -> Generator[str, None, None]:
    """Runs a command whose output has no JSON form, and yields its lines."""
    with tempfile.TemporaryFile("w+", errors="replace") as stderr_file:
        with _start(words, None, subprocess.DEVNULL, stderr_file) as process:
            yield from process.stdout or ()
        if process.returncode != 0:
            raise _no_answer(stderr_file)


def events(
    words: Sequence[str], env: Mapping[str, str] | None = None, stdin: str = "", confirms: bool = True
) -> Generator[Json, None, None]:
    """Runs `dekuper` with the arguments `words` and yields its events, the last of which is the result.

    Closing the generator early terminates the command, but does not stop any run. Unless the caller `confirms`, a
    command that would ask a question fails.
    """
    with tempfile.TemporaryFile("w+", errors="replace") as stderr_file, tempfile.TemporaryFile() as stdin_file:
        stdin_file.write(stdin.encode())
        stdin_file.seek(0)
        flags = ["--events", "--yes"] if confirms else ["--events"]
        process = _start([*flags, *words], env, stdin_file if stdin else subprocess.DEVNULL, stderr_file)
        has_answer = False
        with process:
            try:
                for line in process.stdout or ():
                    event: Json = json.loads(line)
                    if event["event"] == "error":
                        raise DekuperError(event["error"])
                    has_answer = event["event"] == "answer"
                    yield event
            finally:
                if not has_answer:
                    process.terminate()
        if not has_answer:
            raise _no_answer(stderr_file)


def answer(words: Sequence[str], env: Mapping[str, str] | None = None, stdin: str = "", confirms: bool = True) -> Any:
    """Runs `dekuper` with the arguments `words`, and returns the result that it would print with --json."""
    *_, last = events(words, env, stdin, confirms)
    return last["answer"]
