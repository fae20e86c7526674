"""A callback for Hugging Face's Trainer that trains one model across several providers."""

from __future__ import annotations

from typing import Any

from transformers import TrainerCallback, TrainerControl, TrainerState, TrainingArguments

from dekuper.torch.data import prepare_framework_loader
from dekuper.torch.errors import TrainingError
from dekuper.torch.training import Training


class AcrossCallback(TrainerCallback):
    """Divides the Trainer's steps among the providers: `Trainer(..., callbacks=[AcrossCallback()])`.

    In a pod, it saves checkpoints and resumes automatically. See `dekuper.torch.across` for `sync_every`.
    """

    def __init__(self, *, sync_every: int | None = None) -> None:
        self._sync_every = sync_every

    def on_train_begin(self, args: TrainingArguments, state: TrainerState, _: TrainerControl, **parts: Any) -> None:
        optimizer = parts["optimizer"]
        scheduler = parts["lr_scheduler"]
        saved = {"optimizer": optimizer, "scaler": getattr(optimizer, "scaler", None)}
        if type(scheduler).__name__ == "ReduceLROnPlateau":
            saved["plateau"] = scheduler
            scheduler = None
        self._training = training = Training(parts["model"], saved, scheduler, state.max_steps, self._sync_every)
        if training.placement.checkpoint_dir is None:
            return
        if args.deepspeed:
            raise TrainingError("dekuper.torch cannot sync or save under DeepSpeed. Use DDP, or version 2 of FSDP.")
        if state.global_step > 0:
            raise TrainingError("AcrossCallback resumes by itself. Remove resume_from_checkpoint.")
        training.start()
        loader = parts["train_dataloader"]
        # Accelerate wraps the actual loader, and exposes it as `base_dataloader`.
        loader = getattr(loader, "base_dataloader", loader)
        prepare_framework_loader(
            loader, training.placement, training.own_steps, args.gradient_accumulation_steps, training.loop_index
        )
        state.global_step = training.own_steps

    def on_step_end(self, _: TrainingArguments, state: TrainerState, control: TrainerControl, **parts: Any) -> None:
        self._training.after_step()
        if self._training.is_finished:
            control.should_training_stop = True

    def on_pre_optimizer_step(self, *_: Any, **parts: Any) -> None:
        # Trainer always makes at least one step, even if the restored run has already finished. Clearing the
        # gradients prevents that step from changing the parameters.
        if self._training.is_finished:
            parts["model"].zero_grad(set_to_none=True)

    def on_train_end(self, *_: Any, **parts: Any) -> None:
        self._training.close()
