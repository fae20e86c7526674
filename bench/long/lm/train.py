"""Trains the benchmark language model with the defaults of `dekuper.torch`, and writes result.json."""

import json
import os
from pathlib import Path

import dekuper.torch
import torch
import torch.distributed as dist
from model import CONTEXT_LENGTH, LanguageModel
from text import bigram_loss, read_rows
from torch.nn.parallel import DistributedDataParallel
from torch.utils.data import DataLoader, DistributedSampler

# This is the total number of steps across all providers.
STEPS = int(os.environ.get("STEPS", "1500"))
# The batch size is per process.
BATCH_SIZE = int(os.environ.get("BATCH", "16"))
MODEL_WIDTH = int(os.environ.get("WIDTH", "384"))
LEARNING_RATE = float(os.environ.get("LR", "0.0007"))
WARMUP_STEPS = min(STEPS / 20, 1000)

dist.init_process_group("gloo")
# Flush denormal floats to zero, because arithmetic on them is slow on CPUs.
torch.set_flush_denormal(True)
torch.manual_seed(0)
rows, held_out = read_rows()
loader = DataLoader(rows, BATCH_SIZE, sampler=DistributedSampler(rows), drop_last=True)
net = LanguageModel(MODEL_WIDTH)
model = DistributedDataParallel(net, gradient_as_bucket_view=True)
optimizer = torch.optim.AdamW(model.parameters(), LEARNING_RATE, betas=(0.9, 0.95), fused=True)
scheduler = torch.optim.lr_scheduler.LambdaLR(
    optimizer, lambda step: min((step + 1) / WARMUP_STEPS, (STEPS - step) / (STEPS - WARMUP_STEPS))
)

loop = dekuper.torch.across(model, optimizer, loader, steps=STEPS, scheduler=scheduler)
for batch in loop:
    optimizer.zero_grad()
    model(batch).backward()
    optimizer.step()
    scheduler.step()

if dist.get_rank() == 0:
    with torch.no_grad():
        loss = torch.stack([net(batch) for batch in held_out.split(32)]).mean().item()
    result = {
        "loss": loss,
        "bigramLoss": bigram_loss(rows, held_out),
        "parameters": sum(parameter.numel() for parameter in net.parameters()),
        "steps": loop.step,
        "tokens": loop.step * dist.get_world_size() * BATCH_SIZE * CONTEXT_LENGTH,
    }
    print(f"held-out loss {loss:.4f}", flush=True)
    Path(os.environ.get("DEKUPER_OUTPUT_DIR", "."), "result.json").write_text(json.dumps(result))
dist.destroy_process_group()
