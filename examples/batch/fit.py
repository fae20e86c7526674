"""Fits a line to the points of each file in data/. Each worker takes its share of the files."""

import csv
import json
import os
from pathlib import Path

import torch

rank, workers = int(os.environ.get("NODE_RANK", "0")), int(os.environ.get("NNODES", "1"))
output = Path(os.environ.get("DEKUPER_OUTPUT_DIR", "."))

for source in sorted(Path("data").glob("*.csv"))[rank::workers]:
    result = output / f"{source.stem}.json"
    if result.exists():
        continue  # done before a restart
    with source.open() as file:
        points = torch.tensor([[float(x), float(y)] for x, y in csv.reader(file)])
    x, y = points[:, :1], points[:, 1:]
    line = torch.linalg.lstsq(torch.cat([x, torch.ones_like(x)], dim=1), y).solution.flatten().tolist()
    slope, offset = (round(value, 3) + 0.0 for value in line)  # adding 0.0 turns -0.0 into 0.0
    result.write_text(json.dumps({"slope": slope, "offset": offset}))
    print(f"{source.name}: y = {slope:.3f} x + {offset:.3f}")
