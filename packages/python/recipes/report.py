"""Writes the result. Whatever quotes the data goes to the home folder, which is private and outside the receipt."""

import html
import json
import math
import os
import statistics
from pathlib import Path
from typing import Any

import torch
from training import DATASET, MODEL, PROCESS, REVISION, TEST, TRAIN

OUTPUT = Path(os.environ.get("DEKUPER_OUTPUT_DIR", "output"))
VERDICTS = {
    "improved": "The model improved on the held-out rows.",
    "unclear": "The model did not clearly improve: on so few held-out rows, its gain may be chance.",
    "not-improved": "The model did not improve on the held-out rows.",
}


def judge(gains: list[float]) -> str:
    """Takes each held-out row's gain. Their mean must exceed two standard errors, counting duplicate rows once."""
    if not sum(gains) > 0:  # also if training has diverged to NaN
        return "not-improved"
    count = min(len(gains), DATASET["distinctHeldOut"])
    error = statistics.stdev(gains) / math.sqrt(count) if count >= 5 else math.inf
    return "improved" if statistics.mean(gains) > 2 * error else "unclear"


def model_card(report: dict, task: str) -> str:
    scores, rows = report["scores"], report["rows"]
    table = [["", *scores["after"]], ["---"] * (len(scores["after"]) + 1)]
    table += [[stage, *map(str, values.values())] for stage, values in scores.items()]
    lines = "\n".join(f"| {' | '.join(cells)} |" for cells in table)
    if "majority" in scores:
        lines += "\n\n`majority` always answers with the commonest label. `before` has no head trained on this data."
    names = ("LEARNING_RATE", "BATCH_SIZE", "MAX_LENGTH", "LORA_RANK")
    settings = ", ".join(f"{name}={os.environ[name]}" for name in names if name in os.environ)
    return f"""---
base_model: {MODEL}
library_name: {"peft" if task == "text-generation" else "transformers"}
pipeline_tag: {task}
---

# {MODEL.split("/")[-1]}, fine-tuned

Based on [{MODEL}](https://huggingface.co/{MODEL}/tree/{REVISION}), whose licence and limits apply.
A model can reveal the data on which it was trained.

## Scores

{VERDICTS[report["verdict"]]}

{lines}

## Training

- Rows: {rows["trained"]} trained on, {rows["heldOut"]} held out, {rows["truncated"]} truncated, {rows["skipped"]} skipped
- Epochs: {report["epochs"]} ({report["steps"]} steps)
- Settings: `{settings}`

## Use

In this folder:

```python
{Path("usage.txt").read_text()}```
"""


def samples_page(samples: list[dict]) -> str:
    rows = [list(samples[0]), *(list(sample.values()) for sample in samples)]
    table = "\n".join("<tr>" + "".join(f"<td>{html.escape(cell)}" for cell in row) for row in rows)
    style = "td { white-space: pre-wrap; vertical-align: top; width: 25%; padding: 8px; border-bottom: 1px solid }"
    return f'<!doctype html><meta charset="utf-8"><title>Samples</title><style>{style}</style><table>{table}</table>'


def finish(task: str, parts: list, scores: dict, samples: list[dict], truncated: int, **facts: Any) -> None:
    """Saves the model's `parts` with a model card, the report and the samples."""
    if PROCESS.is_main_process:
        for part in parts:
            part.save_pretrained(OUTPUT / "model")
        scores = {
            stage: {name: round(value, 4) if math.isfinite(value) else None for name, value in values.items()}
            for stage, values in scores.items()
        }
        damaged = TRAIN.skipped + TEST.skipped
        skipped = DATASET["skipped"] + damaged
        rows = {"trained": len(TRAIN), "heldOut": len(TEST), "truncated": truncated, "skipped": skipped}
        report = {"version": 1, "kind": DATASET["kind"], "scores": scores, "rows": rows, "damaged": damaged, **facts}
        (OUTPUT / "report.json").write_text(json.dumps(report, indent=2))
        (OUTPUT / "model/README.md").write_text(model_card(report, task))
        samples = [{name: text[:2000] for name, text in sample.items()} for sample in samples]
        (Path.home() / "samples.json").write_text(json.dumps(samples, indent=2))
        (Path.home() / "samples.html").write_text(samples_page(samples), encoding="utf-8")
        # A sweep can rank its trials by these.
        print(json.dumps({"step": facts["steps"], **{f"eval_{name}": v for name, v in scores["after"].items()}}))
    PROCESS.wait_for_everyone()
    if torch.distributed.is_initialized():
        torch.distributed.destroy_process_group()
