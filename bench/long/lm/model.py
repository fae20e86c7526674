"""A decoder-only transformer over ASCII."""

import torch
from torch import nn

VOCABULARY_SIZE = 128
CONTEXT_LENGTH = 32
LAYERS = 3
HEAD_WIDTH = 64


class LanguageModel(nn.Module):
    def __init__(self, width: int) -> None:
        super().__init__()
        self.tokens = nn.Embedding(VOCABULARY_SIZE, width)
        nn.init.normal_(self.tokens.weight, std=0.1)
        self.positions = nn.Parameter(torch.randn(CONTEXT_LENGTH, width) * 0.1)
        self.layers = nn.ModuleList(
            nn.TransformerEncoderLayer(width, width // HEAD_WIDTH, 4 * width, 0.0, batch_first=True, norm_first=True)
            for _ in range(LAYERS)
        )
        self.head = nn.Sequential(nn.LayerNorm(width), nn.Linear(width, VOCABULARY_SIZE))

    def forward(self, rows: torch.Tensor) -> torch.Tensor:
        """Returns the mean loss, in nats, of predicting each token of a row from those before it."""
        mask = nn.Transformer.generate_square_subsequent_mask(CONTEXT_LENGTH)
        hidden = self.tokens(rows[:, :-1]) + self.positions
        for layer in self.layers:
            hidden = layer(hidden, mask, is_causal=True)
        return nn.functional.cross_entropy(self.head(hidden).flatten(0, 1), rows[:, 1:].flatten())
