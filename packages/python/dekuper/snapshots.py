"""Notifies the pod's agent that a script has saved a checkpoint. Outside a pod, these functions do nothing."""

from __future__ import annotations

import os
import socket
from contextlib import suppress

from dekuper.command import DekuperError


def commit() -> None:
    """Marks the current files of all workers as the checkpoint to restore after a restart.

    Returns once the files may be changed again, and raises DekuperError if they cannot be kept. Call it from
    one process at each provider, after all processes have finished saving. After the first commit, the
    provider takes snapshots only at commits.
    """
    try:
        failure = _send_to_agent(b"commit\n")
    except OSError as error:
        failure = str(error)
    if failure:
        raise DekuperError({"code": "WRONG_STATE", "message": f"The commit has failed: {failure}."})


def _announce_save() -> None:
    """Asks the agent to snapshot this worker's completed checkpoint soon, without waiting for the snapshot."""
    with suppress(OSError):
        _send_to_agent(b"saved\n")


def _send_to_agent(request: bytes) -> str:
    """Sends a request to the pod's agent. Returns its error message, or an empty string on success."""
    path = os.environ.get("DEKUPER_COMMIT_SOCKET")
    if not path:
        return ""
    with socket.socket(socket.AF_UNIX) as agent:
        # Override any default timeout that the script has set for sockets.
        agent.settimeout(None)
        agent.connect(path)
        agent.sendall(request)
        with agent.makefile() as answer:
            return (answer.readline() or "the pod's agent has ended").strip()
