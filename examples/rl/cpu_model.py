"""A tiny Llama with random weights and 32 words. The trainer and each server make the same one from a seed."""

import os

import numpy as np

WORDS = [
    *("<eos>", "<unk>", "Describe", "the", "and", "rain", "wind", "fog", "moon", "river", "forest", "field", "hill"),
    *("night", "morning", "winter", "road", "cold", "dark", "wide", "deep", "green", "bright", "quiet", "falls"),
    *("rises", "turns", "waits", "soft", "silver", "slowly", "sings"),
]
EOS = 0
WIDTH = int(os.environ.get("WIDTH", "64"))
HEADS, LAYERS, MAX_TOKENS = 4, 2, 64
PROJECTIONS = ["self_attn.q", "self_attn.k", "self_attn.v", "self_attn.o", "mlp.gate", "mlp.up", "mlp.down"]


def base_weights() -> dict[str, np.ndarray]:
    """Returns the matrices by their names in transformers. The norms keep their weights of one."""
    rows = {"model.embed_tokens": len(WORDS), "lm_head": len(WORDS)}
    rows |= {f"model.layers.{layer}.{name}_proj": WIDTH for layer in range(LAYERS) for name in PROJECTIONS}
    random = np.random.RandomState(0)
    return {name: random.normal(0, 0.8 / WIDTH**0.5, (count, WIDTH)).astype("f4") for name, count in rows.items()}
