"""Fine-tunes distilgpt2 on lines.txt with LoRA. After a restart, it resumes from its latest checkpoint."""

import os
from pathlib import Path

from peft import LoraConfig, get_peft_model
from transformers import (
    AutoModelForCausalLM,
    AutoTokenizer,
    DataCollatorForLanguageModeling,
    Trainer,
    TrainingArguments,
    set_seed,
)

MODEL = "distilbert/distilgpt2"

set_seed(7)
tokenizer = AutoTokenizer.from_pretrained(MODEL)
tokenizer.pad_token = tokenizer.eos_token
lora = LoraConfig(task_type="CAUSAL_LM", r=8, lora_alpha=32, fan_in_fan_out=True)
model = get_peft_model(AutoModelForCausalLM.from_pretrained(MODEL), lora)

trainer = Trainer(
    model=model,
    args=TrainingArguments(
        output_dir="checkpoints",
        max_steps=int(os.environ.get("STEPS", "60")),
        per_device_train_batch_size=4,
        learning_rate=2e-3,
        logging_steps=5,
        save_steps=10,
        save_total_limit=2,
        disable_tqdm=True,
        report_to=[],
    ),
    train_dataset=[tokenizer(line) for line in Path("lines.txt").read_text().splitlines()],
    data_collator=DataCollatorForLanguageModeling(tokenizer, mlm=False),
)
# Trainer writes trainer_state.json last, so a checkpoint that contains it is complete.
complete_checkpoints = [state.parent for state in Path("checkpoints").glob("checkpoint-*/trainer_state.json")]
latest = max(complete_checkpoints, key=lambda folder: int(folder.name.split("-")[1]), default=None)
print(f"resuming from {latest}" if latest else "starting from the base model")
trainer.train(resume_from_checkpoint=str(latest) if latest else None)
model.save_pretrained("adapter")
