"""Stands in for an endless training of one or two workers: it counts, saves and sleeps.

Two workers take each step together, over one connection. When they meet, both go on from the one that is ahead.
"""

import json
import os
import socket
import time
from contextlib import suppress
from pathlib import Path
from typing import TextIO

RANK, WORKERS = int(os.environ["NODE_RANK"]), int(os.environ["NNODES"])
FIRST = (os.environ["MASTER_ADDR"], 29400)
CHECKPOINT = Path(os.environ["CHECKPOINT_DIR"]) / f"losses-{RANK}.json"


def exchange(peer: TextIO, losses: list[float]) -> list[float]:
    """Returns the longer of both workers' lists."""
    print(json.dumps(losses), file=peer, flush=True)
    theirs: list[float] = json.loads(peer.readline())
    return max(losses, theirs, key=len)


def meet() -> TextIO:
    """Waits for a connection with the other worker."""
    if RANK == 0:
        with socket.create_server(FIRST) as server:
            return server.accept()[0].makefile("rw")
    while True:
        with suppress(OSError):
            return socket.create_connection(FIRST).makefile("rw")
        time.sleep(0.5)


def write(path: Path, text: str) -> None:
    path.with_suffix(".new").write_text(text)
    path.with_suffix(".new").replace(path)


def take_step(losses: list[float]) -> None:
    """Each loss depends on the one before. The checkpoint lacks the newest, so a restart repeats a step."""
    losses.append((losses[-1] * 3 + 0.137) % 1 if losses else 0.5)
    print(f"step {len(losses)}  loss {losses[-1]:.4f}")
    lines = (json.dumps({"step": step, "loss": loss}) + "\n" for step, loss in enumerate(losses, 1))
    write(Path("/output/metrics.jsonl"), "".join(lines))
    write(CHECKPOINT, json.dumps(losses[:-1]))


def main() -> None:
    print(f"rank {RANK} of {WORKERS} on {os.uname().nodename}")
    saved = (json.loads(file.read_text()) for file in CHECKPOINT.parent.glob("*.json"))
    losses: list[float] = max([[], *saved], key=len)
    if losses:
        print(f"resuming at step {len(losses) + 1}")
    peer = None
    while True:
        try:
            if WORKERS > 1:
                peer = peer or meet()
                losses = exchange(peer, losses)
        except (OSError, json.JSONDecodeError):
            print("the connection is lost")
            peer = None
        else:
            take_step(losses)
        time.sleep(0.5)


main()
