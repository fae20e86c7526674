"""Defines the exception that `dekuper.torch` raises."""


class TrainingError(RuntimeError):
    """Raised when training cannot continue as configured. The message explains what to change."""
