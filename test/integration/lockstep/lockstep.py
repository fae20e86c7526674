"""Simulates endless training on one or two workers, by counting steps and saving checkpoints.

Two workers synchronize each step over a TCP connection. After reconnecting, both continue from the state of
the worker that is further ahead.
"""

import json
import os
import socket
import time
from contextlib import suppress
from pathlib import Path
from typing import TextIO

RANK = int(os.environ["NODE_RANK"])
WORKER_COUNT = int(os.environ["NNODES"])
MASTER_ADDRESS = (os.environ["MASTER_ADDR"], 29400)
CHECKPOINT_FILE = Path(os.environ["CHECKPOINT_DIR"]) / f"losses-{RANK}.json"


def exchange_losses(peer: TextIO, losses: list[float]) -> list[float]:
    """Exchanges loss histories with the other worker, and returns the longer one."""
    print(json.dumps(losses), file=peer, flush=True)
    theirs: list[float] = json.loads(peer.readline())
    return max(losses, theirs, key=len)


def connect_to_peer() -> TextIO:
    """Waits for a connection with the other worker."""
    if RANK == 0:
        with socket.create_server(MASTER_ADDRESS) as server:
            return server.accept()[0].makefile("rw")
    while True:
        with suppress(OSError):
            return socket.create_connection(MASTER_ADDRESS).makefile("rw")
        time.sleep(0.5)


def write_atomically(path: Path, text: str) -> None:
    path.with_suffix(".new").write_text(text)
    path.with_suffix(".new").replace(path)


def take_step(losses: list[float]) -> None:
    """Computes the next fake loss from the previous one, and saves the metrics and a checkpoint.

    The checkpoint omits the newest loss, so a restart repeats one step.
    """
    losses.append((losses[-1] * 3 + 0.137) % 1 if losses else 0.5)
    print(f"step {len(losses)}  loss {losses[-1]:.4f}")
    lines = (json.dumps({"step": step, "loss": loss}) + "\n" for step, loss in enumerate(losses, 1))
    write_atomically(Path("/output/metrics.jsonl"), "".join(lines))
    write_atomically(CHECKPOINT_FILE, json.dumps(losses[:-1]))


def main() -> None:
    print(f"rank {RANK} of {WORKER_COUNT} on {os.uname().nodename}")
    saved = (json.loads(file.read_text()) for file in CHECKPOINT_FILE.parent.glob("*.json"))
    losses: list[float] = max([[], *saved], key=len)
    if losses:
        print(f"resuming at step {len(losses) + 1}")
    peer = None
    while True:
        try:
            if WORKER_COUNT > 1:
                peer = peer or connect_to_peer()
                losses = exchange_losses(peer, losses)
        except (OSError, json.JSONDecodeError):
            print("the connection is lost")
            peer = None
        else:
            take_step(losses)
        time.sleep(0.5)


main()
