"""Sets some training rows aside, and keeps the weights that score best on them. The held-out rows choose nothing."""

import hashlib
import heapq
import json
import math
import statistics
import unicodedata
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

import torch
from safetensors import safe_open
from safetensors.torch import save_file
from training import CHECKPOINT, PROCESS, SAVES, TEST, TRAIN, VALIDATION_PERCENT, Rows, once
from transformers import TrainerCallback

CHECKS_PER_EPOCH, MAX_CHECKS = 3, 20
BEST_FILE = "best-weights.safetensors"


def key_of(row: dict) -> int:
    """Hashes what the model is given, without regard to letter case and spacing."""
    if "hash" in row:
        text = str(row["hash"])
    elif "text" in row:
        text = row["text"]
    else:
        text = " ".join(turn["content"] for turn in row["messages"] if turn["role"] != "assistant")
    words = " ".join(unicodedata.normalize("NFKC", text).lower().split())
    return int.from_bytes(hashlib.blake2b(words.encode(errors="replace"), digest_size=7).digest(), "big")


def choose(keys: list[int], labels: list[str], size: int) -> list[int]:
    """Picks about `size` rows. Rows with one key stay together. A label gives its share, and at most half its rows."""
    groups: dict[int, list[int]] = {key: [] for key in heapq.nsmallest(8 * size + 64, set(keys))}
    for index, key in enumerate(keys):
        if key in groups:
            groups[key].append(index)
    # One input with many copies must not make up most of the score, unless all inputs have that many.
    most_copies = max(size / 4, 2 * statistics.median(map(len, groups.values())))
    counts = Counter(labels)
    taken: Counter[str] = Counter()
    chosen: list[int] = []
    for group in groups.values():
        own = Counter(labels[index] for index in group)
        fits = all(
            taken[label] < counts[label] * size / len(keys) and taken[label] + count <= counts[label] / 2
            for label, count in own.items()
        )
        if fits and len(group) <= most_copies and len(chosen) < size:
            taken += own
            chosen += group
    return sorted(chosen)


def keys_of(rows: Rows) -> list[tuple[int, str]]:
    return rows.map("Comparing the rows", lambda batch: [(key_of(row), row.get("label", "")) for row in batch], 256)


def find_held_out() -> list[int]:
    """Returns the training rows whose input is held out too, as in a user's own test file."""
    held_out = {key for key, _ in keys_of(TEST)}
    found = [index for index, (key, _) in enumerate(keys_of(TRAIN)) if key in held_out]
    if len(found) == len(TRAIN):
        raise SystemExit("Error: All training rows are held out too.")
    if found:
        PROCESS.print(f"Leaving out {len(found)} of the training rows, whose inputs are held out too.")
    return found


def set_aside(max_rows: int) -> Rows:
    """Removes the held-out inputs from TRAIN, and moves the validation rows out. A resumed run keeps the rows it had."""
    TRAIN.remove(set(once("overlap", find_held_out) or []))

    def find() -> list[int]:
        size = min(math.ceil(len(TRAIN) * VALIDATION_PERCENT / 100), max_rows)
        if size == 0:
            return []
        keys, labels = zip(*keys_of(TRAIN))
        return choose(list(keys), list(labels), size)

    indexes = once("validation", find) or []
    rows = TRAIN.select(indexes)
    TRAIN.remove(set(indexes))
    return rows


def rank(point: dict) -> tuple[float, float]:
    """Orders by accuracy, and then by loss. Weights that have diverged come last."""
    return (point.get("accuracy", 0), -point["loss"]) if math.isfinite(point["loss"]) else (-math.inf, 0)


class BestWeights(TrainerCallback):
    """Scores the validation rows at intervals, and leaves the model with its best weights when training ends.

    These weights and the scores are a file in each checkpoint, so they are saved, moved and resumed with it.
    `measure` returns a `loss`, and for a classifier its `accuracy`. It must return the same in all processes.
    """

    def __init__(self, model: Any, rows: Rows, measure: Callable[[Rows], dict], does_start_compete: bool) -> None:
        self.rows, self.measure, self.does_start_compete = rows, measure, does_start_compete
        self.trained = {name: weight for name, weight in model.named_parameters() if weight.requires_grad}
        self.curve: list[dict] = []
        self.weights: dict[str, torch.Tensor] = {}
        if CHECKPOINT and rows:
            with safe_open(Path(CHECKPOINT, BEST_FILE), "pt") as file:
                self.curve = json.loads(file.metadata()["curve"])
                self.weights = {name: file.get_tensor(name).clone() for name in file.keys()}  # noqa: SIM118

    def best(self) -> dict | None:
        rivals = [point for point in self.curve if point["step"] > 0 or self.does_start_compete]
        return max((point for point in rivals if math.isfinite(point["loss"])), key=rank, default=None)

    def check(self, step: int) -> None:
        if not self.rows or (self.curve and self.curve[-1]["step"] == step):
            return
        scores = self.measure(self.rows)
        self.curve.append({"step": step, **scores})
        PROCESS.print(f"step {step}", *(f"val_{name} {value:.4f}" for name, value in scores.items()))
        if self.best() is self.curve[-1]:
            self.weights = {name: weight.detach().cpu().contiguous().clone() for name, weight in self.trained.items()}

    def on_train_begin(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if not CHECKPOINT:
            self.check(0)

    def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        interval = math.ceil(state.max_steps / min(CHECKS_PER_EPOCH * args.num_train_epochs, MAX_CHECKS))
        # After SIGTERM, the time that is left belongs to the save.
        is_due = state.global_step % interval == 0 and not control.should_training_stop
        if is_due or state.global_step >= state.max_steps:
            self.check(state.global_step)
        # Trainer adds its files next, and the last of them marks the checkpoint as complete.
        if control.should_save and self.rows and PROCESS.is_main_process:
            folder = SAVES / f"checkpoint-{state.global_step}"
            folder.mkdir(parents=True, exist_ok=True)
            save_file(self.weights, folder / BEST_FILE, {"curve": json.dumps(self.curve)})

    def on_train_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        with torch.no_grad():
            for name, weight in self.weights.items():
                self.trained[name].copy_(weight)

    def facts(self, last_step: int) -> dict:
        """Returns what the report says about the choice."""
        best = self.best()
        facts: dict = {"deliveredStep": best["step"] if best else last_step}
        if self.curve:
            metric = "accuracy" if "accuracy" in self.curve[0] else "loss"
            points = [{"step": point["step"], "value": point[metric]} for point in self.curve]
            facts["validation"] = {"rows": len(self.rows), "metric": metric, "curve": points}
        return facts
