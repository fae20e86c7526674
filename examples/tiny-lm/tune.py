"""Teaches a small language model the lines of lines.txt. Killed at any moment, it resumes from its last checkpoint."""

import json
import os
import time
from pathlib import Path

import torch
from torch import nn

STEPS = int(os.environ.get("STEPS", "300"))
BATCH, CONTEXT, WIDTH = 8, 32, 32
output = Path(os.environ.get("DEKUPER_OUTPUT_DIR", "."))
metrics = output / "metrics.jsonl"
checkpoint = Path(os.environ.get("CHECKPOINT_DIR", ".")) / "last.pt"
device = "cuda" if torch.cuda.is_available() else "cpu"


class Model(nn.Module):
    """A transformer that reads bytes and predicts the next one."""

    def __init__(self) -> None:
        super().__init__()
        self.bytes = nn.Embedding(256, WIDTH)
        self.places = nn.Embedding(CONTEXT, WIDTH)
        layer = nn.TransformerEncoderLayer(WIDTH, 4, 4 * WIDTH, dropout=0, batch_first=True, norm_first=True)
        self.layers = nn.TransformerEncoder(layer, 1, enable_nested_tensor=False)
        self.next = nn.Linear(WIDTH, 256)

    def forward(self, text: torch.Tensor) -> torch.Tensor:
        length = text.shape[1]
        mask = nn.Transformer.generate_square_subsequent_mask(length, device=text.device)
        places = self.places(torch.arange(length, device=text.device))
        return self.next(self.layers(self.bytes(text) + places, mask=mask, is_causal=True))


torch.manual_seed(7)
model = Model().to(device)
base = Path("base.pt")
if base.exists():
    model.load_state_dict(torch.load(base, map_location=device))  # else random weights stand in for it
optimiser = torch.optim.AdamW(model.parameters(), lr=0.002)
text = torch.tensor(list(Path("lines.txt").read_bytes()))

first, history = 1, ""
if checkpoint.exists():
    state = torch.load(checkpoint, map_location=device)
    model.load_state_dict(state["model"])
    optimiser.load_state_dict(state["optimiser"])
    first, history = state["step"] + 1, state["history"]
    print(f"resuming at step {first}")
metrics.write_text(history)

since = time.time()
for step in range(first, STEPS + 1):
    # The step decides which samples it takes, so a restart takes the same ones.
    starts = torch.randint(len(text) - CONTEXT, (BATCH,), generator=torch.Generator().manual_seed(step))
    batch = torch.stack([text[at : at + CONTEXT + 1] for at in starts]).to(device)
    loss = nn.functional.cross_entropy(model(batch[:, :-1]).flatten(0, 1), batch[:, 1:].flatten())
    optimiser.zero_grad()
    loss.backward()
    optimiser.step()
    if step % 10 > 0:
        continue
    speed = BATCH * 10 / (time.time() - since)
    since = time.time()
    with metrics.open("a") as file:
        print(json.dumps({"step": step, "loss": loss.item(), "samplesPerSecond": round(speed)}), file=file)
    if step % 50 == 0:
        print(f"step {step}  loss {loss.item():.4f}")
        state = {"model": model.state_dict(), "optimiser": optimiser.state_dict()}
        torch.save({**state, "step": step, "history": metrics.read_text()}, checkpoint.with_suffix(".new"))
        checkpoint.with_suffix(".new").replace(checkpoint)  # never half a checkpoint

torch.save(model.state_dict(), output / "tuned.pt")
