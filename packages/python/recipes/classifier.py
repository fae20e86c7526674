"""Fits a linear head on the frozen model, trains the whole classifier from there, and delivers the best of them.

With few rows, a head that starts from random weights distorts the pretrained features before it learns to use them.
"""

import math
from collections import Counter
from collections.abc import Callable
from typing import Any

import numpy as np
import precision
import torch
from label_scores import score
from linear_head import fit_head, max_head_rows, output_layer
from progress import say
from report import finish, judge
from training import CHECKPOINT, DATASET, LEARNING_RATE, PROCESS, REVISION, SOURCE, TEST, TRAIN, Rows, once, train
from validation import BestWeights, set_aside

LABELS = DATASET["labels"]  # the commonest comes first
LABEL_IDS = {label: index for index, label in enumerate(LABELS)}
# The model has been trained on most of these labels. Those that the rows lack come last.
CONTINUES_LABELS = DATASET.get("continuesLabels", False)
ROWS_AT_ONCE = 16 if precision.HAS_GPU else 8
TOKENS_AT_ONCE = 512 * ROWS_AT_ONCE
RANDOM_HEAD_LEARNING_RATE = 1e-3
MAX_VALIDATION_ROWS = 1000
PROBED_ROWS = 16
SAMPLES = 50
CONFUSIONS = 10


@torch.no_grad()
def copy_head(model: Any, earlier: Any) -> None:
    """Gives each label its earlier weights, wherever it is in the list. A new one gets their mean, which never wins."""
    places = {label: index for index, label in earlier.config.id2label.items()}
    new, old = (output_layer(model, len(LABELS)), output_layer(earlier, earlier.config.num_labels))
    if new is None or old is None:
        raise SystemExit("Error: This model does not end in one linear layer, so it cannot keep its labels.")
    for own, known in zip(new.parameters(), old.parameters()):
        own.copy_(torch.stack([known[places[label]] if label in places else known.mean(0) for label in LABELS]))


def load(auto_class: Any) -> Any:
    say("Loading the model.")
    # Trainer's own loader skips the weights that some models rename when they save.
    model = auto_class.from_pretrained(
        CHECKPOINT or SOURCE,
        revision=REVISION,
        id2label=dict(enumerate(LABELS)),
        label2id=LABEL_IDS,
        problem_type="single_label_classification",
        ignore_mismatched_sizes=True,
        dtype=torch.float32,
    )
    if CONTINUES_LABELS and not CHECKPOINT:
        copy_head(model, auto_class.from_pretrained(SOURCE, dtype=torch.float32))
    return model.to(PROCESS.device)


def confusions(guesses: list[str], truth: list[str]) -> list[dict]:
    mistakes = Counter((label, guess) for guess, label in zip(guesses, truth) if guess != label)
    commonest = mistakes.most_common(CONFUSIONS)
    return [{"expected": label[:200], "predicted": guess[:200], "rows": count} for (label, guess), count in commonest]


def targets_of(rows: list[dict] | Rows) -> torch.Tensor:
    return torch.tensor([LABEL_IDS[rows[index]["label"]] for index in range(len(rows))], dtype=torch.long)


def labels_of(logits: torch.Tensor) -> list[str]:
    return [LABELS[index] for index in logits.argmax(-1).tolist()]


def fit(
    task: str,
    model: Any,
    processor: Any,
    encode: Callable,
    shown: str,
    truncated: int = 0,
    longest: int = 1,
    **more: Any,
) -> None:
    """`encode` turns rows into the model's inputs. `shown` is the field that stands for a row in the samples."""
    rows_at_once = min(ROWS_AT_ONCE, max(1, TOKENS_AT_ONCE // longest))

    def collate(rows: list[dict]) -> dict:
        return {**encode(rows), "labels": targets_of(rows)}

    def outputs(rows: Rows, doing: str = "Scoring the held-out rows") -> torch.Tensor:
        def run(batch: list[dict]) -> list:
            # Texts of similar length need little padding.
            order = np.argsort([len(row.get("text", "")) for row in batch])
            parts = np.array_split(order, math.ceil(len(batch) / rows_at_once))
            inputs = (encode([batch[index] for index in part]).to(PROCESS.device) for part in parts)
            logits = torch.cat([model.eval()(**own).logits for own in inputs])
            return list(logits.float().cpu().numpy()[np.argsort(order)])

        return torch.from_numpy(np.array(rows.map(doing, run, 32 * rows_at_once)))

    def validate(rows: Rows) -> dict:
        logits, targets = outputs(rows, "Scoring the validation rows"), targets_of(rows)
        accuracy = int((logits.argmax(-1) == targets).sum()) / len(rows)
        return {"accuracy": accuracy, "loss": torch.nn.functional.cross_entropy(logits, targets).item()}

    def start() -> dict:
        """Fits the head, and returns the guesses for the held-out rows before and after that."""
        layer = output_layer(model, len(LABELS))
        if layer is None:
            PROCESS.print("This model does not end in one linear layer, so no linear head is fitted first.")
            return {"before": labels_of(outputs(TEST))}
        sample = TRAIN.select(range(0, len(TRAIN), math.ceil(len(TRAIN) / max_head_rows(len(LABELS)))))
        PROCESS.print(f"Fitting a linear head on the frozen model, with {len(sample)} rows.")
        # With this hook, the model returns what its last layer is given.
        with layer.register_forward_hook(lambda _, given, __: given[0]):
            training, checking = (
                (outputs(rows, "Reading the rows"), targets_of(rows)) for rows in (sample, validation)
            )
            features = outputs(TEST).to(PROCESS.device)
        before = labels_of(layer(features))
        fit_head(layer, training, checking, CONTINUES_LABELS)
        return {"before": before, "head": labels_of(layer(features))}

    @torch.autocast(PROCESS.device.type, torch.float16)
    def probe(index: int) -> torch.Tensor:
        return model.eval()(**encode([TRAIN[index]]).to(PROCESS.device)).logits

    validation = set_aside(MAX_VALIDATION_ROWS)
    # A checkpoint from before there was a head has only the first guesses, in a file of their own.
    earlier = once("start", start) or {"before": once("before", list)}

    # Random weights must learn faster than the pretrained body, but a fitted head must not be shaken.
    body = dict.fromkeys(model.base_model.parameters())
    head = [weight for weight in model.parameters() if weight not in body]
    head_rate = LEARNING_RATE if "head" in earlier else max(LEARNING_RATE, RANDOM_HEAD_LEARNING_RATE)
    optimizer = torch.optim.AdamW(
        [{"params": list(body)}, {"params": head, "lr": head_rate}], LEARNING_RATE, fused=True
    )
    best = BestWeights(model, validation, validate, does_start_compete="head" in earlier)
    dtype = precision.tolerated_type(map(probe, range(min(len(TRAIN), PROBED_ROWS))))
    facts = train(model, dtype, collate, rows_at_once, best, optimizer)
    after = labels_of(outputs(TEST))

    truth = [TEST[index]["label"] for index in range(len(TEST))]
    guesses = {"majority": [LABELS[0]] * len(truth), **earlier, "after": after}
    scores = {stage: score(own, truth) for stage, own in guesses.items()}

    def against(rival: str) -> str:
        return judge([(new == label) - (old == label) for old, new, label in zip(guesses[rival], after, truth)])

    facts["verdict"] = against(max("majority", "before", key=lambda stage: scores[stage]["accuracy"]))
    if "head" in guesses:
        facts["headVerdict"] = against("head") if facts["deliveredStep"] > 0 else "not-improved"
    samples = [
        {"input": TEST[index][shown], "expected": label, "before": guesses["before"][index], "after": after[index]}
        for index, label in enumerate(truth[:SAMPLES])
    ]
    finish(task, [model, processor], scores, samples, truncated, confusions=confusions(after, truth), **facts, **more)
