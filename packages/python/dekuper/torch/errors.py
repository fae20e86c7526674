"""Defines the exception that `dekuper.torch` raises."""

import os


class TrainingError(RuntimeError):
    """Raised when training cannot continue as configured. The message explains what to change."""


def refuse_unless_allowed(kind: str, message: str) -> None:
    """Raises TrainingError for a finding, unless the run was launched with `--allow` for its kind."""
    if kind not in os.environ.get("ALLOWED_FINDINGS", "").split(","):
        raise TrainingError(f"{message} To go on anyway, launch with --allow {kind}, or set ALLOWED_FINDINGS={kind}.")
