"""A small, configurable regression training script that the tests run at simulated providers."""

import itertools
import os
import time

import dekuper.torch
import torch
import torch.distributed as dist
from cluster import model_digest
from torch import nn
from torch.utils.data import DataLoader, DistributedSampler, TensorDataset


def make_dataset(count):
    x = torch.randn(count, 16, generator=torch.Generator().manual_seed(1))
    return TensorDataset(torch.arange(count), x, x[:, :4] - x[:, 4:8])


def signal_at_step(step, number):
    """Returns a step hook that sends the signal `number` to its own process group during the given step."""

    def send_signal(loop):
        if loop.own_steps + 1 == step:
            os.killpg(0, number)

    return send_signal


def distribute_model(net, sharded):
    if not sharded:
        return nn.parallel.DistributedDataParallel(net) if dist.is_initialized() else net
    from torch.distributed.device_mesh import init_device_mesh
    from torch.distributed.fsdp import fully_shard

    mesh = init_device_mesh("cpu", (dist.get_world_size(),))
    fully_shard(net[0], mesh=mesh)
    return fully_shard(net, mesh=mesh)


def training_script(
    steps,
    *,
    on_step=None,
    seed=0,
    width=64,
    dtype=torch.float32,
    rows=8192,
    workers=0,
    plain=False,
    sharded=False,
    dropout=0.0,
    **options,
):
    """Returns a function that trains a model with buffers and a frozen parameter, and reports the outcome.

    With `plain`, it uses an ordinary loop instead of `dekuper.torch`, as a reference.
    """

    def train():
        torch.manual_seed(seed)
        layers = [nn.Linear(16, width), nn.BatchNorm1d(width), nn.Tanh(), nn.Dropout(dropout), nn.Linear(width, 4)]
        net = nn.Sequential(*layers).to(dtype)
        net[1].weight.requires_grad_(False)
        # FSDP does not synchronize BatchNorm statistics, so they would differ between processes.
        net[1].track_running_stats = not sharded
        model = distribute_model(net, sharded)
        data = make_dataset(rows)
        accumulate = options.get("accumulate", 1)
        sampler = DistributedSampler(data) if dist.is_initialized() else None
        loader = DataLoader(data, 16, shuffle=sampler is None, sampler=sampler, num_workers=workers)
        optimizer = torch.optim.Adam(net.parameters())
        scheduler = torch.optim.lr_scheduler.OneCycleLR(optimizer, 0.02, total_steps=steps + 1)
        loop = dekuper.torch.across(model, optimizer, loader, steps=steps, scheduler=scheduler, **options)
        batches = itertools.islice(itertools.chain.from_iterable(itertools.repeat(loader)), steps) if plain else loop
        seen = []
        schedule = []
        for count, (indices, x, y) in enumerate(batches, 1):
            seen += indices.tolist()
            nn.functional.mse_loss(model(x.to(dtype)).float(), y).backward()
            if count % accumulate == 0:
                loop.net = net
                schedule.append((loop.step, scheduler.last_epoch))
                if on_step:
                    on_step(loop)
                optimizer.step()
                optimizer.zero_grad()
                scheduler.step()
                # Give the sync threads time to run, as a real training step would.
                time.sleep(0.002)
        _, x, y = data.tensors
        with torch.no_grad():
            loss = nn.functional.mse_loss(net.train(sharded)(x.to(dtype)).float(), y).item()
        counts = {"steps": loop.step, "own": loop.own_steps, "stats": loop.stats}
        return {"digest": model_digest(net), "loss": loss, "seen": seen, "schedule": schedule, **counts}

    return train
