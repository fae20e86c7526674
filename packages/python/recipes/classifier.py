"""Trains all weights of a classifier, and compares it with always guessing the commonest label."""

from collections import Counter
from collections.abc import Callable
from typing import Any

import torch
from report import finish, judge
from training import CHECKPOINT, DATASET, HAS_GPU, LEARNING_RATE, MODEL, PROCESS, REVISION, TEST, once, train

LABELS = DATASET["labels"]  # the commonest comes first
LABEL_IDS = {label: index for index, label in enumerate(LABELS)}
ROWS_AT_ONCE = 16 if HAS_GPU else 8
HEAD_LEARNING_RATE = 1e-3
SAMPLES = 50


def load(auto_class: Any) -> Any:
    # Trainer's own loader skips the weights that some models rename when they save.
    return auto_class.from_pretrained(
        CHECKPOINT or MODEL,
        revision=REVISION,
        id2label=dict(enumerate(LABELS)),
        label2id=LABEL_IDS,
        problem_type="single_label_classification",
        ignore_mismatched_sizes=True,
        dtype=torch.float32,
    ).to(PROCESS.device)


def score(guesses: list[str], truth: list[str]) -> dict:
    hits = Counter(label for guess, label in zip(guesses, truth) if guess == label)
    f1 = [2 * hits[label] / count for label, count in Counter(guesses + truth).items()]
    return {"accuracy": hits.total() / len(truth), "macro_f1": sum(f1) / len(f1)}


def fit(task: str, model: Any, processor: Any, encode: Callable, shown: str, truncated: int = 0) -> None:
    """`encode` turns rows into the model's inputs. `shown` is the field that stands for a row in the samples."""

    def collate(rows: list[dict]) -> dict:
        return {**encode(rows), "labels": torch.tensor([LABEL_IDS[row["label"]] for row in rows])}

    def predict(rows: list[dict]) -> list[str]:
        logits = model.eval()(**encode(rows).to(PROCESS.device)).logits
        return [LABELS[index] for index in logits.argmax(-1).tolist()]

    # The head starts from random weights, so it must learn faster than the pretrained body.
    body = dict.fromkeys(model.base_model.parameters())
    head = [weight for weight in model.parameters() if weight not in body]
    groups = [{"params": list(body)}, {"params": head, "lr": max(LEARNING_RATE, HEAD_LEARNING_RATE)}]

    before = once("before", lambda: TEST.map(predict, ROWS_AT_ONCE))
    facts = train(model, collate, ROWS_AT_ONCE, torch.optim.AdamW(groups, LEARNING_RATE, fused=True))
    after = TEST.map(predict, ROWS_AT_ONCE)

    truth = [TEST[index]["label"] for index in range(len(TEST))]
    guesses = {"majority": [LABELS[0]] * len(truth), "before": before, "after": after}
    scores = {stage: score(own, truth) for stage, own in guesses.items()}
    rival = guesses[max("majority", "before", key=lambda stage: scores[stage]["accuracy"])]
    verdict = judge([(new == label) - (old == label) for old, new, label in zip(rival, after, truth)])
    samples = [
        {"input": TEST[index][shown], "expected": label, "before": before[index], "after": after[index]}
        for index, label in enumerate(truth[:SAMPLES])
    ]
    finish(task, [model, processor], scores, samples, truncated, verdict=verdict, **facts)
