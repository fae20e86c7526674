"""Trains the last two layers of a model whose weights are too large for a single worker's memory."""

import os

import dekuper.torch
import torch
import torch.distributed as dist
from torch import nn
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from trial import pause_for_kill, report_final_weights

WIDTH = 2048
LAYERS = int(os.environ.get("LAYERS", "100"))


class ResidualLayer(nn.Linear):
    def forward(self, x):
        return x + super().forward(x).tanh()


dist.init_process_group("gloo")
mesh = init_device_mesh("cpu", (dist.get_world_size(),))
with torch.device("meta"):
    model = nn.Sequential(*(ResidualLayer(WIDTH, WIDTH) for _ in range(LAYERS)), nn.Linear(WIDTH, 8))
model[:-2].requires_grad_(False)
for layer in model:
    fully_shard(layer, mesh=mesh)
fully_shard(model, mesh=mesh).to_empty(device="cpu")
torch.manual_seed(dist.get_rank())
for parameter in model.parameters():
    parameter.detach().to_local().normal_(std=0.001)


def compute_loss(x):
    return nn.functional.mse_loss(model(x), x[:, :8] + 3)


data = torch.randn(64, 4, WIDTH) + 1
with torch.no_grad():
    initial_loss = compute_loss(data[0]).item()
optimizer = torch.optim.Adam((parameter for parameter in model.parameters() if parameter.requires_grad), 0.0001)
loop = dekuper.torch.across(model, optimizer, data[1:], steps=24, sync_every=2)
for batch in loop:
    pause_for_kill(loop.own_steps)
    optimizer.zero_grad()
    compute_loss(batch).backward()
    optimizer.step()
with torch.no_grad():
    report_final_weights(model, initial_loss, compute_loss(data[0]).item())
dist.destroy_process_group()
