"""A small classifier of points on a checkerboard."""

import torch
from torch import nn


def make_model() -> nn.Module:
    return nn.Sequential(nn.Linear(2, 64), nn.ReLU(), nn.Linear(64, 64), nn.ReLU(), nn.Linear(64, 2))


def sample(count: int) -> tuple[torch.Tensor, torch.Tensor]:
    points = torch.rand(count, 2) * 4 - 2
    return points, points.floor().sum(1).long() % 2
