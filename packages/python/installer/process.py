"""Runs package managers as subprocesses, and captures their output so that failures can be diagnosed."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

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
                last_line = read_text(log.name).strip().rpartition("\n")[2]
                log_line(f"Still installing: {last_line.strip()[:60] or describe_step(command)}")
        output = read_text(log.name)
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


def read_text(path: str | Path) -> str:
    """Reads a text file in UTF-8, UTF-16, UTF-32 or Latin-1, and normalizes its line endings.

    Windows tools often write the wider encodings. They are recognized by a byte order mark, or by the zero
    bytes that pad the first ASCII character.
    """
    data = Path(path).read_bytes()
    zeros = tuple(byte == 0 for byte in data[:4])
    if zeros[2:] == (True, True) or zeros[:2] == (True, True):
        encoding = "utf-32-be" if zeros[0] else "utf-32-le"
    elif data[:2] in (b"\xff\xfe", b"\xfe\xff") or any(zeros[:2]):
        encoding = "utf-16-be" if data[0] in (0, 0xFE) else "utf-16-le"
    else:
        encoding = "utf-8"
    try:
        text = data.decode(encoding)
    except UnicodeDecodeError:
        text = data.decode("latin-1")
    return re.sub(r"\r\n?", "\n", text.replace("\ufeff", ""))
