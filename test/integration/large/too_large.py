"""Trains the top of a model. With all its layers, the weights alone are larger than a worker's memory."""

import os

import dekuper.torch
import torch
import torch.distributed as dist
from torch import nn
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from trial import hold_for_the_kill, report

WIDTH, LAYERS = 2048, int(os.environ.get("LAYERS", "100"))


class Layer(nn.Linear):
    def forward(self, x):
        return x + super().forward(x).tanh()


dist.init_process_group("gloo")
mesh = init_device_mesh("cpu", (dist.get_world_size(),))
with torch.device("meta"):
    model = nn.Sequential(*(Layer(WIDTH, WIDTH) for _ in range(LAYERS)), nn.Linear(WIDTH, 8))
model[:-2].requires_grad_(False)
for layer in model:
    fully_shard(layer, mesh=mesh)
fully_shard(model, mesh=mesh).to_empty(device="cpu")
torch.manual_seed(dist.get_rank())
for parameter in model.parameters():
    parameter.detach().to_local().normal_(std=0.001)


def loss_of(x):
    return nn.functional.mse_loss(model(x), x[:, :8] + 3)


data = torch.randn(64, 4, WIDTH) + 1
with torch.no_grad():
    before = loss_of(data[0]).item()
optimizer = torch.optim.Adam((parameter for parameter in model.parameters() if parameter.requires_grad), 0.0001)
for batch in (loop := dekuper.torch.across(model, optimizer, data[1:], steps=24, sync_every=2)):
    hold_for_the_kill(loop.own_steps)
    optimizer.zero_grad()
    loss_of(batch).backward()
    optimizer.step()
with torch.no_grad():
    report(model, before, loss_of(data[0]).item())
dist.destroy_process_group()
