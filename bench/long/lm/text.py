"""Builds the benchmark's training corpus from the source code of Python's standard library."""

import os
from pathlib import Path

import torch
from model import CONTEXT_LENGTH, VOCABULARY_SIZE

HELD_OUT_ROWS = 1024


def read_rows() -> tuple[torch.Tensor, torch.Tensor]:
    """Returns the training and validation sets. Each row of tokens is a separate slice of the corpus."""
    text = b"".join(file.read_bytes() for file in sorted(Path(os.__file__).parent.glob("*.py")))
    tokens = torch.frombuffer(bytearray(text), dtype=torch.uint8).clamp(max=VOCABULARY_SIZE - 1)
    rows = tokens.unfold(0, CONTEXT_LENGTH + 1, CONTEXT_LENGTH + 1)
    rows = rows[torch.randperm(len(rows), generator=torch.Generator().manual_seed(0))].long()
    return rows[HELD_OUT_ROWS:], rows[:HELD_OUT_ROWS]


def bigram_loss(training: torch.Tensor, held_out: torch.Tensor) -> float:
    """Returns the validation loss of a bigram model, as a baseline for the transformer."""

    def bigram_ids(rows: torch.Tensor) -> torch.Tensor:
        return (rows[:, :-1] * VOCABULARY_SIZE + rows[:, 1:]).flatten()

    counts = (
        torch.bincount(bigram_ids(training), minlength=VOCABULARY_SIZE**2).view(VOCABULARY_SIZE, VOCABULARY_SIZE) + 0.1
    )
    return -(counts / counts.sum(1, keepdim=True)).log().flatten()[bigram_ids(held_out)].mean().item()
