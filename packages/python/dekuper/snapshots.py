"""Tells the pod's agent about a script's saves. Outside a pod, nothing happens."""

from __future__ import annotations

import os
import socket
from contextlib import suppress

from dekuper.command import DekuperError


def commit() -> None:
    """Makes the present files of all workers the state that a restart finds, and returns once they are held.

    Call it from one process at each provider, when all have saved.
    From then on, the provider takes snapshots only at commits.
    """
    try:
        failure = _send(b"commit\n")
    except OSError as error:
        failure = str(error)
    if failure:
        raise DekuperError({"code": "WRONG_STATE", "message": f"The commit has failed: {failure}."})


def _announce_save() -> None:
    """Says that this worker's save is complete, so that a snapshot follows soon. It waits for no copy."""
    with suppress(OSError):
        _send(b"saved\n")


def _send(request: bytes) -> str:
    """Returns the reason for a failure, or an empty text."""
    path = os.environ.get("DEKUPER_COMMIT_SOCKET")
    if not path:
        return ""
    with socket.socket(socket.AF_UNIX) as agent:
        agent.settimeout(None)  # The script may have set a default.
        agent.connect(path)
        agent.sendall(request)
        with agent.makefile() as answer:
            return (answer.readline() or "the pod's agent has ended").strip()
