"""Overwrites its only checkpoint in an endless loop, without handling the run's time limit."""

import itertools
import time

import torch

weights = torch.zeros(4_000_000)
for step in itertools.count(1):
    torch.save({"step": step, "weights": weights.fill_(step)}, "last.pt")
    if step == 1:
        print("saved once")
        # Pause so that the provider can take a snapshot of the complete checkpoint.
        time.sleep(30)
    elif step == 2:
        print("saving without a pause")
