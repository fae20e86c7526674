"""Runs installers quietly, and keeps their output for when they fail."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

PROGRESS_SECONDS = 60
MAX_REPORTED_LINES = 300


class Failure(Exception):
    def __init__(self, output: str) -> None:
        self.output = output
        # uv and micromamba wrap their sentences, and draw trees beside them.
        self.text = " ".join(re.sub("[\u2500-\u25ff]", " ", output).split())

    def report(self) -> str:
        return "\n".join(self.output.strip().splitlines()[-MAX_REPORTED_LINES:])


def say(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


def run(*command: str | Path, cwd: str | Path = ".", env: dict[str, str] | None = None) -> str:
    """Returns a command's output, or raises it. A long build still shows that it is alive, for the task's `idle`."""
    variables = {**os.environ, "NO_COLOR": "1", "UV_NO_WRAP": "1", "PIP_DISABLE_PIP_VERSION_CHECK": "1", **(env or {})}
    with tempfile.NamedTemporaryFile() as log:
        child = subprocess.Popen(command, cwd=cwd, env=variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        while True:
            try:
                child.wait(PROGRESS_SECONDS)
                break
            except subprocess.TimeoutExpired:
                last_line = read_text(log.name).strip().rpartition("\n")[2]
                say(f"Still installing: {last_line.strip()[:60]}")
        output = read_text(log.name)
    if child.returncode == -9:
        sys.exit(f"{Failure(output).report()}\nThe installer was killed. The task may need more memory.")
    if child.returncode != 0:
        raise Failure(output)
    return output


def succeeds(*command: str | Path) -> bool:
    try:
        run(*command)
    except (Failure, OSError):
        return False
    return True


def read_text(path: str | Path) -> str:
    """Decodes a file as an editor or shell of any system may have saved it."""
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
