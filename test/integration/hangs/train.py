"""Trains on Gloo. In the first attempt, rank 1 hangs in the way that HANG names, at the line with that comment."""

import ctypes
import datetime
import os
import signal
import threading
import time
from pathlib import Path

import torch
import torch.distributed as dist
from data import HANG, HANG_STEP, Samples

CHECKPOINT = Path(os.environ["CHECKPOINT_DIR"], "last.pt")


def log_forever():
    while True:
        print("still alive at", time.ctime(), flush=True)
        time.sleep(1)


def deadlock():
    libc, mutex = ctypes.PyDLL(None), ctypes.create_string_buffer(64)  # PyDLL keeps the GIL.
    for _ in range(2):
        libc.pthread_mutex_lock(mutex)  # native


timeout = os.environ.get("TIMEOUT")
dist.init_process_group("gloo", timeout=timeout and datetime.timedelta(seconds=int(timeout)))
others = dist.new_group()
if os.environ["HANG"] == "logging" or "KEEPS_LOGGING" in os.environ:
    threading.Thread(target=log_forever, daemon=True).start()
weights, first = torch.load(CHECKPOINT) if CHECKPOINT.exists() else (torch.ones(8), 1)
if dist.get_rank() == 0:
    print("begins at", first, "with a time-out of", dist.constants.default_pg_timeout.seconds, flush=True)
loader = torch.utils.data.DataLoader(Samples(), batch_size=None, sampler=range(first, 10_000), num_workers=1)
for step, batch in loader:
    hang = HANG if step == HANG_STEP else None
    if hang == "collective":
        dist.barrier(others)  # collective
    elif hang == "stopped":
        os.kill(os.getpid(), signal.SIGSTOP)  # stopped
    elif hang == "native":
        deadlock()
    elif hang == "logging":
        threading.Event().wait()  # logging
    gradient = batch.T @ (batch @ weights) / 100
    dist.all_reduce(gradient)  # the others
    weights -= gradient
    time.sleep(float(os.environ.get("STEP_SECONDS", "1")))
    if dist.get_rank() == 0:
        print(f"step {step}/10000 loss {weights.square().mean():.4f}", flush=True)
        if step == 4:
            torch.save((weights, step + 1), CHECKPOINT)
