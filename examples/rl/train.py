"""Teaches a model to use words that begin with s, by TRL's asynchronous GRPO with LoRA. It has no line for Dekuper."""

import os
import re
from typing import Any

from datasets import Dataset
from peft import LoraConfig
from transformers import PrinterCallback, TrainerCallback
from transformers.trainer_utils import get_last_checkpoint
from trl import AsyncGRPOConfig, AsyncGRPOTrainer

THINGS = ["rain", "wind", "fog", "moon", "river", "forest", "field", "hill", "night", "morning", "winter", "road"]


def reward(completions: list[list[dict[str, str]]], **_: object) -> list[float]:
    """Returns the share of words that begin with s. An answer counts as at least eight words."""
    answers = [re.findall(r"[a-z]+", messages[-1]["content"].lower()) for messages in completions]
    return [sum(word.startswith("s") for word in words) / max(len(words), 8) for words in answers]


class Progress(TrainerCallback):
    """Prints the reward, and how much of a step the trainer has spent waiting for rollouts and syncs."""

    def on_log(self, args: Any, state: Any, control: Any, logs: dict[str, float], **_: object) -> None:
        if state.is_world_process_zero and logs.get("reward") is not None and "perf/step_s" in logs:
            waited = logs["perf/rollout_wait_s"] + logs["perf/weight_sync_s"]
            times = f"seconds {logs['perf/step_s']:.3f} waited {waited:.3f}"
            print(f"step {state.global_step} reward {logs['reward']:.2f} {times}", flush=True)


def train(model: str, **settings: Any) -> None:
    prompts = [f"Describe the {one} and the {other}" for one in THINGS for other in THINGS]
    config = AsyncGRPOConfig(
        output_dir="out",  # TRL writes each adapter below it, so the pool shares it
        vllm_server_base_url="http://127.0.0.1:8000",  # the pool
        max_steps=int(os.environ.get("STEPS", "60")),
        logging_steps=5,
        save_steps=20,
        save_total_limit=2,
        report_to="none",
        disable_tqdm=True,
        **settings,
    )
    rank = int(os.environ.get("LORA_RANK", "8"))
    trainer = AsyncGRPOTrainer(
        model,
        args=config,
        reward_funcs=reward,
        train_dataset=Dataset.from_list([{"prompt": [{"role": "user", "content": text}]} for text in prompts]),
        peft_config=LoraConfig(r=rank, lora_alpha=2 * rank, target_modules="all-linear"),
        callbacks=[Progress()],
    )
    trainer.remove_callback(PrinterCallback)
    trainer.train(resume_from_checkpoint=get_last_checkpoint("out") if os.path.isdir("out") else None)
    trainer.save_model("adapter")


if __name__ == "__main__":
    train(os.environ["MODEL"], learning_rate=2e-5, max_completion_length=128)
