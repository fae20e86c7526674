"""Runs package managers as subprocesses, and captures their output so that failures can be diagnosed."""

from __future__ import annotations

import codecs
import os
import re
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NoReturn

PROGRESS_INTERVAL_SECONDS = 60
MAX_REPORTED_LINES = 300


class CommandError(Exception):
    """Raised when a subprocess exits with an error. It carries the combined stdout and stderr."""

    def __init__(self, output: str) -> None:
        self.output = output
        # Remove the line wrapping and box-drawing characters of uv and micromamba, so that patterns can match
        # whole sentences.
        self.unwrapped_output = " ".join(re.sub("[\u2500-\u25ff]", " ", output).split())

    def output_tail(self) -> str:
        return "\n".join(self.output.strip().splitlines()[-MAX_REPORTED_LINES:])


def log_line(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


def describe_step(command: tuple[str | Path, ...]) -> str:
    """Names a command that has printed nothing yet, such as `uv pip install`."""
    words = [os.path.basename(command[0]), *map(str, command[1:])]
    return " ".join(word for word in words if re.fullmatch(r"\w[\w .*=-]*", word))[:60]


def run(*command: str | Path, cwd: str | Path = ".", env: dict[str, str] | None = None) -> str:
    """Runs a command and returns its output, or raises CommandError if it fails.

    It prints a progress line periodically, so that a long build does not trigger the task's `idle` timeout.
    """
    variables = {**os.environ, "NO_COLOR": "1", "UV_NO_WRAP": "1", "PIP_DISABLE_PIP_VERSION_CHECK": "1", **(env or {})}
    with tempfile.NamedTemporaryFile() as log:
        child = subprocess.Popen(command, cwd=cwd, env=variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        while True:
            try:
                child.wait(PROGRESS_INTERVAL_SECONDS)
                break
            except subprocess.TimeoutExpired:
                last_line = read_lossy(log.name).strip().rpartition("\n")[2]
                log_line(f"Still installing: {last_line.strip()[:60] or describe_step(command)}")
        output = read_lossy(log.name)
    if child.returncode == -signal.SIGKILL:
        sys.exit(f"{CommandError(output).output_tail()}\nThe installer was killed. The task may need more memory.")
    if child.returncode != 0:
        raise CommandError(output)
    return output


def command_succeeds(*command: str | Path) -> bool:
    try:
        run(*command)
    except (CommandError, OSError):
        return False
    return True


def read_lossy(path: str | Path) -> str:
    """Reads a log, or a script that is only searched. Invalid bytes become U+FFFD, and line endings are normalized."""
    return Path(path).read_text("utf-8-sig", "replace")


def read_text(path: str | Path) -> str:
    """Reads a package file in UTF-8, or in UTF-16 with a byte order mark, and normalizes its line endings.

    For any other file, it exits with the line and the cause.
    """
    data = Path(path).read_bytes()
    encoding = "utf-16" if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig"
    text = re.sub(r"\r\n?", "\n", data.decode(encoding, "replace"))

    def fail(character: str, cause: str) -> NoReturn:
        line = text.partition(character)[0].count("\n") + 1
        sys.exit(f"{path}:{line}: {cause}. Save the file with the encoding UTF-8.")

    if "\0" in text:
        fail("\0", "this line has a NUL byte, so the file is binary, UTF-32, or UTF-16 without a byte order mark")
    try:
        data.decode(encoding)
    except UnicodeDecodeError:
        fail("\ufffd", "this line is not text in UTF-8 or UTF-16")
    return text
