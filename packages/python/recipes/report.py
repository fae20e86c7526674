"""Writes the result. Whatever quotes the data goes to the home folder, which is private and outside the receipt."""

import html
import json
import math
import os
import re
import shutil
import statistics
from pathlib import Path
from typing import Any

import torch
from progress import say
from training import DATASET, MODEL, PROCESS, REVISION, START, TEST, TRAIN

OUTPUT = Path(os.environ.get("DEKUPER_OUTPUT_DIR", "output"))
VERDICTS = {
    "improved": "The model improved on the held-out rows.",
    "unclear": "The model did not clearly improve: on so few held-out rows, its gain may be chance.",
    "not-improved": "The model did not improve on the held-out rows.",
}
HEAD_VERDICTS = {
    "improved": "Training beat a linear head on the frozen model.",
    "unclear": "Training did not clearly beat a linear head on the frozen model: its gain may be chance.",
    "not-improved": "Training did not beat a linear head on the frozen model.",
}
MAX_KEPT_ROWS = 1000


def judge(gains: list[float]) -> str:
    """Takes each held-out row's gain. Their mean must exceed two standard errors, counting duplicate rows once."""
    if not sum(gains) > 0:  # also if training has diverged to NaN
        return "not-improved"
    count = min(len(gains), DATASET["distinctHeldOut"])
    error = statistics.stdev(gains) / math.sqrt(count) if count >= 5 else math.inf
    return "improved" if statistics.mean(gains) > 2 * error else "unclear"


def markdown_table(head: list[str], rows: list[list]) -> str:
    # A label may contain anything, and must stay text.
    cells = [[re.sub(r"([\\`*_<>\[\]|&~$])", r"\\\1", " ".join(str(cell).split())) for cell in row] for row in rows]
    return "\n".join(f"| {' | '.join(row)} |" for row in [head, ["---"] * len(head), *cells])


def describe_scores(report: dict) -> str:
    scores, step = report["scores"], report["deliveredStep"]
    parts = [f"{VERDICTS[report['verdict']]} {HEAD_VERDICTS.get(report.get('headVerdict', ''), '')}".strip()]
    parts += [markdown_table(["", *scores["after"]], [[stage, *own.values()] for stage, own in scores.items()])]
    if "majority" in scores:
        before = "is the earlier model" if DATASET.get("continuesLabels") else "has no head trained on this data"
        parts += [f"`majority` always answers with the commonest label. `before` {before}."]
    if "head" in scores:
        parts[-1] += " `head` is a linear head on the frozen model."
    if "validation" in report:
        delivered = f"the checkpoint of step {step}" if step else "the linear head" if "head" in scores else "`before`"
        parts += [f"`after` is {delivered}, which scored best on {report['rows']['validation']} validation rows."]
    if report.get("confusions"):
        rows = [list(confusion.values()) for confusion in report["confusions"]]
        parts += ["### Most confused labels", markdown_table(["expected", "predicted", "held-out rows"], rows)]
    return "\n\n".join(parts)


def model_card(report: dict, task: str) -> str:
    rows = report["rows"]
    names = ("LEARNING_RATE", "BATCH_SIZE", "MAX_LENGTH", "LORA_RANK", "BITS")
    settings = ", ".join(f"{name}={os.environ[name]}" for name in names if name in os.environ)
    # The origin of a model from the user's folder may be unknown.
    is_named = str(START) != MODEL
    link = f"[{MODEL}](https://huggingface.co/{MODEL}{f'/tree/{REVISION}' if REVISION else ''})"
    return f"""---
{f"base_model: {MODEL}" if is_named else "# The base model came from a folder."}
library_name: {"peft" if task == "text-generation" else "transformers"}
pipeline_tag: {task}
---

# {MODEL.split("/")[-1] if is_named else "A model"}, fine-tuned{" further" if START else ""}

Based on {link if is_named else "a model from a folder"}, whose licence and limits apply.
A model can reveal the data on which it was trained.

## Scores

{describe_scores(report)}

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


def rounded(value: float) -> float | None:
    return round(value, 4) if math.isfinite(value) else None


def keep_for_later_runs() -> None:
    """An export is scored on the same rows, and a prediction reads its file as the data was read."""
    shutil.copyfile("data/dataset.json", Path.home() / "dataset.json")
    if DATASET["kind"] != "labelled-images":
        lines = (f"{json.dumps(TEST[index])}\n" for index in range(min(len(TEST), MAX_KEPT_ROWS)))
        (Path.home() / "held-out.jsonl").write_text("".join(lines))


def finish(task: str, parts: list, scores: dict, samples: list[dict], truncated: int, **facts: Any) -> None:
    """Saves the model's `parts` with a model card, the report and the samples."""
    if PROCESS.is_main_process:
        say("Saving the model.")
        for part in parts:
            part.save_pretrained(OUTPUT / "model")
        scores = {stage: {name: rounded(value) for name, value in own.items()} for stage, own in scores.items()}
        damaged = TRAIN.skipped + TEST.skipped
        skipped = DATASET["skipped"] + damaged
        rows = {"trained": len(TRAIN), "heldOut": len(TEST), "truncated": truncated, "skipped": skipped}
        if "validation" in facts:
            rows["validation"] = facts["validation"].pop("rows")
            for point in facts["validation"]["curve"]:
                point["value"] = rounded(point["value"])
        report = {"version": 1, "kind": DATASET["kind"], "scores": scores, "rows": rows, "damaged": damaged, **facts}
        (OUTPUT / "report.json").write_text(json.dumps(report, indent=2))
        (OUTPUT / "model/README.md").write_text(model_card(report, task), encoding="utf-8")
        keep_for_later_runs()
        samples = [{name: text[:2000] for name, text in sample.items()} for sample in samples]
        (Path.home() / "samples.json").write_text(json.dumps(samples, indent=2))
        (Path.home() / "samples.html").write_text(samples_page(samples), encoding="utf-8")
        # A sweep can rank its trials by these.
        print(json.dumps({"step": facts["steps"], **{f"eval_{name}": v for name, v in scores["after"].items()}}))
    PROCESS.wait_for_everyone()
    if torch.distributed.is_initialized():
        torch.distributed.destroy_process_group()
