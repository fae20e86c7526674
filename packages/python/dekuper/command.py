"""Runs the `dekuper` command, and reads its stream of events."""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import tempfile
from collections.abc import Generator, Mapping, Sequence
from typing import Any, Dict

Json = Dict[str, Any]


class DekuperError(Exception):
    """An error reported by the `dekuper` command. docs/reference/errors.md explains each `code`."""

    def __init__(self, error: Json) -> None:
        self.code: str = error["code"]
        self.hint: str = error.get("hint", "")
        self.details: Json = error.get("details", {})
        self.retryable: bool = error.get("retryable", False)
        super().__init__(f"{error['message']} {self.hint}".strip())


def events(words: Sequence[str], env: Mapping[str, str] | None = None, stdin: str = "") -> Generator[Json, None, None]:
    """Runs `dekuper` with the arguments `words` and yields its events, the last of which is the result.

    Closing the generator early terminates the command, but does not stop any run.
    """
    program = shlex.split(os.environ.get("DEKUPER_COMMAND", "dekuper"))
    with tempfile.TemporaryFile("w+", errors="replace") as stderr_file, tempfile.TemporaryFile() as stdin_file:
        stdin_file.write(stdin.encode())
        stdin_file.seek(0)
        try:
            process = subprocess.Popen(
                [*program, "--events", "--yes", *words],
                stdin=stdin_file if stdin else subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=stderr_file,
                env={**os.environ, "DEKUPER_CALLER": "python", **(env or {})},
                encoding="utf-8",
            )
        except FileNotFoundError as cause:
            message = f"There is no command {program[0]}."
            hint = "Install it, or name it in DEKUPER_COMMAND."
            raise DekuperError({"code": "PART_MISSING", "message": message, "hint": hint}) from cause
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
            stderr_file.seek(0)
            message = f"The command ended without an answer: {stderr_file.read()[-2000:]}"
            raise DekuperError({"code": "INTERNAL", "message": message})


def answer(words: Sequence[str], env: Mapping[str, str] | None = None, stdin: str = "") -> Any:
    """Runs `dekuper` with the arguments `words`, and returns the result that it would print with --json."""
    *_, last = events(words, env, stdin)
    return last["answer"]
