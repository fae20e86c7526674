"""Reads the checked rows, and runs Trainer on all GPUs with checkpoints that survive a stop or a move."""

import copy
import hashlib
import json
import math
import os
import random
import signal
import sys
import time
import warnings
from array import array
from collections.abc import Callable, Iterable, Iterator
from itertools import accumulate, chain
from pathlib import Path
from typing import Any

import torch
import transformers
from accelerate import PartialState
from accelerate.utils import gather_object
from precision import HAS_GPU
from progress import counted
from transformers import PrinterCallback, Trainer, TrainerCallback, TrainingArguments

MODEL = os.environ["MODEL"]
REVISION = os.environ.get("MODEL_REVISION")
# The user's own model or adapter, if the training starts from one. Without a revision, it has the base model too.
START = Path("start-model") if "START_VERSION" in os.environ else None
SOURCE = MODEL if REVISION else str(START)
LEARNING_RATE = float(os.environ["LEARNING_RATE"])
VALIDATION_PERCENT = int(os.environ.get("VALIDATION_PERCENT", "10"))
DATASET = json.loads(Path("data/dataset.json").read_bytes())
SAVE_EVERY_SECONDS = 300
# In float16, one batch may overflow without harm, because its step is skipped. A line of the log covers five steps.
MAX_BAD_LOGS = 3

PROCESS = PartialState(cpu=not HAS_GPU)

# A local market sells more vCPUs than its machine has cores, and surplus threads slow each step down.
if hasattr(os, "sched_getaffinity"):
    _cores = len(os.sched_getaffinity(0)) // int(os.environ.get("LOCAL_WORLD_SIZE", "1"))
    torch.set_num_threads(max(1, min(torch.get_num_threads(), _cores)))

transformers.set_seed(0)
warnings.filterwarnings("ignore", category=FutureWarning, module="torch")
transformers.logging.set_verbosity_error()
transformers.logging.disable_progress_bar()


class Rows:
    """The rows of a JSONL file. Only their offsets are kept in memory."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.skipped = 0
        self.digest = hashlib.sha256()
        with open(path, "rb") as file:
            self.offsets = array("q", accumulate(map(self._measure, file), initial=0))

    def _measure(self, line: bytes) -> int:
        self.digest.update(line)
        return len(line)

    def __len__(self) -> int:
        return len(self.offsets) - 1

    def __getitem__(self, index: int) -> dict:
        with open(self.path, "rb") as file:
            file.seek(self.offsets[index])
            return json.loads(file.readline())

    def select(self, indexes: Iterable[int]) -> "Rows":
        rows = copy.copy(self)
        rows.offsets = array("q", (self.offsets[index] for index in (*indexes, -1)))
        return rows

    def remove(self, indexes: set[int]) -> None:
        self.offsets = array("q", (offset for index, offset in enumerate(self.offsets) if index not in indexes))

    def skip(self, indexes: set[int]) -> None:
        self.remove(indexes)
        self.skipped += len(indexes)

    def map(
        self, doing: str, function: Callable[[list[dict]], list], batch_size: int, limit: int = sys.maxsize
    ) -> list:
        """Divides the first `limit` rows among the processes, and returns one result for each row, in order."""
        count = min(len(self), limit)
        start, end = (count * (PROCESS.process_index + side) // PROCESS.num_processes for side in (0, 1))
        results = []
        with torch.no_grad():
            for first in counted(doing, range(start, end, batch_size)):
                results += function([self[index] for index in range(first, min(first + batch_size, end))])
        return gather_object(results)


TRAIN = Rows("data/train.jsonl")
TEST = Rows("data/test.jsonl")

# A checkpoint fits only the data and the settings that made it, although the number of epochs may grow.
_settings = [os.environ.get(name) for name in ("BATCH_SIZE", "MAX_LENGTH", "LORA_RANK", "DATA_VERSION")]
# Checkpoints from before these two settings existed must still be found.
_later = [str(VALIDATION_PERCENT), os.environ.get("BITS", "16")]
_settings += _later if _later != ["10", "16"] else []
_settings += [os.environ["START_VERSION"]] if START else []
_identity = repr([MODEL, REVISION, LEARNING_RATE, _settings, TRAIN.digest.digest(), TEST.digest.digest()])
SAVES = Path(os.environ.get("CHECKPOINT_DIR", "checkpoints"), hashlib.sha256(_identity.encode()).hexdigest()[:12])
# Trainer writes trainer_state.json last, so a checkpoint that contains it is complete.
_steps = [int(state.parent.name.split("-")[1]) for state in SAVES.glob("checkpoint-*/trainer_state.json")]
# On a kept machine only the first worker has the previous run's checkpoint, and all must start alike.
_step = min(gather_object([max(_steps, default=0)]))
CHECKPOINT = str(SAVES / f"checkpoint-{_step}") if _step else None


def once(name: str, compute: Callable[[], Any]) -> Any:
    """Computes a value before the first step, and saves it with the checkpoints. Older ones may lack it."""
    path = SAVES / f"{name}.json"
    if CHECKPOINT:
        return json.loads(path.read_text()) if path.exists() else None
    value = compute()
    if PROCESS.is_main_process:
        SAVES.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps(value))
    return value


def max_length_of(config: Any, tokenizer: Any) -> int:
    positions = getattr(config.get_text_config(), "max_position_embeddings", 0)
    return min(limit for limit in (int(os.environ["MAX_LENGTH"]), tokenizer.model_max_length, positions) if limit > 0)


def measure_lengths(count_tokens: Callable[[list[dict]], list[int]], limit: int) -> dict:
    lengths = [length for rows in (TRAIN, TEST) for length in rows.map("Counting tokens", count_tokens, 256)]
    truncated = sum(length > limit for length in lengths)
    PROCESS.print(f"{truncated} of {len(lengths)} rows are longer than {limit} tokens, and are truncated.")
    return {"truncated": truncated, "longest": min(max(lengths), limit)}


def commit() -> None:
    """Makes the files of all workers, as they are now, the state from which a restart continues."""
    PROCESS.wait_for_everyone()
    if PROCESS.is_main_process and "DEKUPER_TASK_ID" in os.environ:
        import dekuper

        dekuper.commit()
    PROCESS.wait_for_everyone()


class Checkpoints(TrainerCallback):
    """Saves after the first and the last step, at intervals, and on SIGTERM."""

    due = 0.0
    has_signal = False
    is_stopping = False

    def on_signal(self, *_: Any) -> None:
        self.has_signal = True

    def on_train_begin(self, *_: Any, **__: Any) -> None:
        signal.signal(signal.SIGTERM, self.on_signal)
        commit()

    def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        # All processes must decide alike, whatever their own clocks and signals say.
        votes = gather_object([(self.has_signal, time.monotonic() >= self.due)])
        self.is_stopping, is_due = map(any, zip(*votes))
        control.should_training_stop |= self.is_stopping
        control.should_save = self.is_stopping or is_due or state.global_step >= state.max_steps

    def on_save(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        commit()
        PROCESS.print(f"Saved checkpoint-{state.global_step}.")
        self.due = time.monotonic() + SAVE_EVERY_SECONDS
        if self.is_stopping:
            sys.exit(128 + signal.SIGTERM)

    def on_train_end(self, *_: Any, **__: Any) -> None:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)


class Losses(TrainerCallback):
    """Prints the loss, and ends a training in which it stays infinite or NaN. All processes get the same loss."""

    bad_logs = 0

    def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        control.should_log |= state.global_step >= state.max_steps

    def on_log(self, args: Any, state: Any, control: Any, logs: dict, **_: Any) -> None:
        if "loss" in logs:
            PROCESS.print(f"step {state.global_step}/{state.max_steps} loss {logs['loss']:.4f}")
            self.bad_logs = 0 if math.isfinite(logs["loss"]) else self.bad_logs + 1
            control.should_training_stop |= self.bad_logs >= MAX_BAD_LOGS


class SimilarLengths(torch.utils.data.Sampler):
    """Shuffles labelled texts so that those of one step have similar lengths, since padding can double the work."""

    STEPS_SORTED_TOGETHER = 16

    def __init__(self, trainer: Trainer, rows_per_step: int) -> None:
        self.trainer, self.rows_per_step = trainer, rows_per_step
        self.lengths = TRAIN.map("Sorting the rows", lambda rows: [len(row["text"]) for row in rows], 256)

    def __len__(self) -> int:
        return len(self.lengths)

    def __iter__(self) -> Iterator[int]:
        # The order depends only on the epoch, so all processes and a resumed run agree on it.
        draw = random.Random(int(self.trainer.state.epoch or 0))
        order = draw.sample(range(len(self)), len(self))
        size, span = self.rows_per_step, self.rows_per_step * self.STEPS_SORTED_TOGETHER
        whole = len(order) - len(order) % size
        steps = []
        for first in range(0, whole, span):
            part = sorted(order[first : min(first + span, whole)], key=self.lengths.__getitem__)
            steps += [part[at : at + size] for at in range(0, len(part), size)]
        draw.shuffle(steps)
        return chain(*steps, order[whole:])


def train(
    model: Any,
    dtype: torch.dtype,
    collate: Callable,
    rows_at_once: int,
    best: Any,
    optimizer: Any = None,
    **settings: Any,
) -> dict:
    """Trains on TRAIN, leaves the model with the `best` weights, and returns facts for the report.

    `dtype` is the type of the computation. `rows_at_once` is how many rows fit into one GPU.
    """
    share = math.ceil(int(os.environ["BATCH_SIZE"]) / PROCESS.num_processes)
    micro_batch = max(size for size in range(1, rows_at_once + 1) if share % size == 0)
    args = TrainingArguments(
        output_dir=str(SAVES),
        num_train_epochs=int(os.environ["EPOCHS"]),
        learning_rate=LEARNING_RATE,
        warmup_steps=0.05,
        per_device_train_batch_size=micro_batch,
        gradient_accumulation_steps=share // micro_batch,
        use_cpu=not HAS_GPU,
        bf16=dtype == torch.bfloat16,
        fp16=dtype == torch.float16,
        save_strategy="no",
        save_total_limit=1,
        logging_steps=5,
        logging_first_step=True,
        logging_nan_inf_filter=False,
        log_level_replica="error",
        disable_tqdm=True,
        remove_unused_columns=False,
        **settings,
    )
    losses = Losses()
    callbacks = [Checkpoints(), losses, best]
    trainer = Trainer(model, args, collate, TRAIN, callbacks=callbacks, optimizers=(optimizer, None))
    # A classifier ignores the row count that Trainer passes, which would then scale its loss wrongly.
    trainer.model_accepts_loss_kwargs &= not DATASET["labels"]
    if DATASET["kind"] == "labelled-text":
        sampler = SimilarLengths(trainer, share * PROCESS.num_processes)
        trainer._get_train_sampler = lambda *_: sampler
    trainer.remove_callback(PrinterCallback)
    start = (
        f"Resuming from {Path(CHECKPOINT).name}" if CHECKPOINT else f"Starting from {'your model' if START else MODEL}"
    )
    PROCESS.print(f"{start}, with {len(TRAIN)} rows on {args.world_size}x {'GPU' if HAS_GPU else 'CPU'}.")
    trainer.train(resume_from_checkpoint=CHECKPOINT)
    # The final scores must be those of the saved weights, without Trainer's mixed precision.
    trainer.accelerator.unwrap_model(model, keep_fp32_wrapper=False)
    steps = trainer.state.global_step
    facts = {"steps": steps, "epochs": round(trainer.state.epoch), "processes": args.world_size, **best.facts(steps)}
    is_broken = not all(weight.isfinite().all() for weight in model.parameters() if weight.requires_grad)
    if losses.bad_logs < MAX_BAD_LOGS and not is_broken:
        return facts
    problem = f"Training ended at step {steps}, because its loss stayed infinite or NaN."
    if not best.weights:
        raise SystemExit(f"Error: {problem} Try a learning rate below {LEARNING_RATE:g}.")
    PROCESS.print(f"{problem} The result has the best weights from before.")
    return {**facts, "divergedStep": steps}
