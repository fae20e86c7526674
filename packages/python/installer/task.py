"""What the first lines of the setup have recorded about the task. The SDK's installer.ts writes them."""

from __future__ import annotations

import hashlib
import json
import os
from pathlib import Path

INSTALLER_DIR = Path(__file__).resolve().parent.parent
RECORD = INSTALLER_DIR / "task.json"
TASK = json.loads(RECORD.read_text()) if RECORD.exists() else {}
# The working folder, which holds the uploaded files.
ROOT = Path(TASK.get("root", ".")).resolve()
# Shells set these, and they can differ between two pods of one task.
SHELL_VARIABLES = {"_", "OLDPWD", "PATH", "PWD", "SHLVL"}


def own_variables() -> list[tuple[str, str]]:
    """Returns the variables that the task defines, or that its setup has exported so far."""
    return sorted(
        (name, value)
        for name, value in os.environ.items()
        if name in TASK["variables"]
        or (name not in SHELL_VARIABLES and TASK["initial"].get(name) != hashlib.sha256(os.fsencode(value)).hexdigest())
    )


def was_made_by_setup(path: Path) -> bool:
    """Returns whether a file is newer than the first setup in this pod."""
    return path.stat().st_mtime_ns > (INSTALLER_DIR / "started").stat().st_mtime_ns
