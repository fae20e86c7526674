"""Tunes all weights of distilgpt2 on Python's standard library, with Trainer under FSDP2."""

import os
from pathlib import Path

import torch
from accelerate_on_cpus import fsdp_arguments
from dekuper.torch.transformers import AcrossCallback
from transformers import AutoModelForCausalLM, AutoTokenizer, Trainer, TrainerCallback, TrainingArguments
from trial import pause_for_kill, report_final_weights


class PauseForKillCallback(TrainerCallback):
    def on_step_begin(self, args, state, control, **parts):
        pause_for_kill(state.global_step)


def held_out_loss():
    with torch.no_grad():
        return model.eval()(input_ids=rows[:4], labels=rows[:4]).loss.item()


model = AutoModelForCausalLM.from_pretrained("distilgpt2", n_layer=int(os.environ.get("LAYERS", "6")))
model.resize_token_embeddings(int(os.environ.get("VOCABULARY", model.config.vocab_size)))
tokens = AutoTokenizer.from_pretrained("distilgpt2")(Path(os.__file__).read_text(), return_tensors="pt").input_ids[0]
rows = tokens[tokens < model.config.vocab_size].unfold(0, 32, 32)
rows = rows[torch.randperm(len(rows), generator=torch.Generator().manual_seed(0))]
initial_loss = held_out_loss()
args = TrainingArguments(
    "/tmp/out",
    max_steps=24,
    per_device_train_batch_size=1,
    learning_rate=1e-4,
    use_cpu=True,
    save_strategy="no",
    report_to=[],
    disable_tqdm=True,
    **fsdp_arguments("GPT2Block"),
)
data = [{"input_ids": row, "labels": row} for row in rows[4:]]
Trainer(model, args, train_dataset=data, callbacks=[AcrossCallback(sync_every=2), PauseForKillCallback()]).train()
report_final_weights(model, initial_loss, held_out_loss())
