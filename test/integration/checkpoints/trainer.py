"""Trains with an unmodified Hugging Face Trainer that saves after each step and resumes from its newest checkpoint."""

import os
import time

import torch
from transformers import GPT2Config, GPT2LMHeadModel, Trainer, TrainerCallback, TrainingArguments
from transformers.trainer_utils import get_last_checkpoint

CHECKPOINT_DIR = os.environ["CHECKPOINT_DIR"]
model = GPT2LMHeadModel(GPT2Config(vocab_size=8000, n_positions=8, n_embd=256, n_layer=1, n_head=2))
model.register_buffer("saved_at", torch.zeros(1))


class CheckRestoredState(TrainerCallback):
    """Verifies that all restored state is from the same step, because Trainer silently ignores missing state files."""

    def on_train_begin(self, args, state, control, optimizer, lr_scheduler, **_):
        steps = {int(moments["step"]) for moments in optimizer.state.values()} or {0}
        found = steps | {state.global_step, lr_scheduler.last_epoch, int(model.saved_at)}
        print(f"began after {state.global_step}" if len(found) == 1 else f"MIXED: {found}", flush=True)

    def on_step_end(self, args, state, control, **_):
        model.saved_at.fill_(state.global_step)
        print(f"step {state.global_step}", flush=True)
        time.sleep(0.5)


args = TrainingArguments(
    CHECKPOINT_DIR, max_steps=100_000, save_steps=1, save_total_limit=2, use_cpu=True, report_to=[], disable_tqdm=True
)
rows = [{"input_ids": row, "labels": row} for row in torch.randint(8000, (64, 8))]
try:
    Trainer(model, args, train_dataset=rows, callbacks=[CheckRestoredState()]).train(
        get_last_checkpoint(CHECKPOINT_DIR)
    )
except Exception as error:
    print(f"PARTIAL: {error!r}", flush=True)
    raise
