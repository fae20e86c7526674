"""Saves over its only checkpoint, and knows nothing of time limits."""

import itertools
import time

import torch

weights = torch.zeros(4_000_000)
for step in itertools.count(1):
    torch.save({"step": step, "weights": weights.fill_(step)}, "last.pt")
    if step == 1:
        print("saved once")
        time.sleep(30)  # The node takes a whole copy meanwhile.
    elif step == 2:
        print("saving without a pause")
