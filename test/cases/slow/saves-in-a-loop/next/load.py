"""Checks that a checkpoint loads, and that all of it is from one step."""

import torch

saved = torch.load("last.pt")
assert torch.equal(saved["weights"], torch.full((4_000_000,), float(saved["step"])))
print("it loads")
