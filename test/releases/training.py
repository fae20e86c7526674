"""Trains a tiny model with `dekuper.torch` in each folder of its arguments, and prints a line of JSON for each.

With STOP_AT, it saves and ends after that many steps.
"""

import json
import multiprocessing
import os
import signal
import sys

import dekuper.torch
import torch
from torch.utils.data import DataLoader, TensorDataset


def train(checkpoint_dir: str) -> None:
    os.environ["CHECKPOINT_DIR"] = checkpoint_dir
    torch.manual_seed(0)
    model = torch.nn.Sequential(torch.nn.Linear(4, 8), torch.nn.Tanh(), torch.nn.Linear(8, 1))
    optimizer = torch.optim.AdamW(model.parameters(), lr=0.05)
    scheduler = torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.9)
    rows = torch.linspace(-1, 1, 96).sin().reshape(24, 4)
    loader = DataLoader(TensorDataset(rows, rows.sum(1, keepdim=True)), batch_size=4)
    steps = 0
    for x, y in dekuper.torch.across(model, optimizer, loader, steps=20, scheduler=scheduler):
        optimizer.zero_grad()
        (model(x) - y).square().mean().backward()
        optimizer.step()
        scheduler.step()
        steps += 1
        if str(steps) == os.environ.get("STOP_AT"):
            os.kill(os.getpid(), signal.SIGTERM)
    weights = torch.nn.utils.parameters_to_vector(model.parameters()).tolist()
    print(json.dumps({"steps": steps, "weights": weights}), flush=True)


# Each training needs a process of its own. Forks share the seconds that importing takes.
torch.optim.SGD([torch.zeros(1)], lr=1)
for folder in sys.argv[1:]:
    process = multiprocessing.get_context("fork").Process(target=train, args=(folder,))
    process.start()
    process.join()
