"""Runs the RL example's trainer on a GPU, with the tiny model and the rollout server of its variant for CPUs."""

import subprocess
import sys
from types import SimpleNamespace
from typing import Any

import cpu_train
import torch
from train import train
from trl.trainer import async_grpo_trainer


def attention(*tensors: torch.Tensor, **settings: Any) -> torch.Tensor:
    with torch.device("cuda"):
        return cpu_train.attention(*tensors, **settings)


if __name__ == "__main__":
    # TRL would download FlashAttention from the Hub.
    async_grpo_trainer._flash_attn = lambda *_: SimpleNamespace(flash_attn_varlen_func=attention)
    cpu_train.save_model("model")
    server = subprocess.Popen([sys.executable, "cpu_server.py"])
    try:
        train("model", max_completion_length=8, token_budget=256)
    finally:
        server.terminate()
