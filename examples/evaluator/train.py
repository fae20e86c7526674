"""Trains, and has the evaluator score the weights meanwhile."""

import io
import time
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException
from urllib.request import urlopen

import torch
from model import make_model, sample

STEPS, EVERY = 2000, 500


def evaluate(step: int, weights: bytes) -> None:
    # The evaluator may still be starting, or moving to another provider.
    while time.monotonic() < deadline:
        try:
            with urlopen("http://evaluator:8000", weights, timeout=60) as answer:
                print(f"step {step} accuracy {float(answer.read())}", flush=True)
            return
        except (OSError, HTTPException, ValueError):
            time.sleep(1)
    print(f"The evaluator has not scored step {step}.", flush=True)


torch.manual_seed(0)
device = "cuda" if torch.cuda.is_available() else "cpu"
model = make_model().to(device)
optimizer = torch.optim.Adam(model.parameters(), 0.01)
deadline = float("inf")
with ThreadPoolExecutor(1) as background:
    try:
        for step in range(1, STEPS + 1):
            points, labels = (one.to(device) for one in sample(256))
            optimizer.zero_grad()
            torch.nn.functional.cross_entropy(model(points), labels).backward()
            optimizer.step()
            if step % EVERY == 0:
                weights = io.BytesIO()
                torch.save(model.state_dict(), weights)
                background.submit(evaluate, step, weights.getvalue())
        torch.save(model.state_dict(), "model.pt")
    finally:
        # The evaluator ends with the trainer, so wait for the last scores, but not for ever.
        deadline = time.monotonic() + 300
