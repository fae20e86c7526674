"""A Lightning callback that trains one model across several providers."""

from __future__ import annotations

import os
import sys
from typing import Any

import torch
from torch.utils.data import DataLoader

from dekuper.torch.data import prepare_framework_loader, shield_running_workers_from_sigterm
from dekuper.torch.errors import TrainingError
from dekuper.torch.placement import is_in_pod
from dekuper.torch.tensors import ceil_div
from dekuper.torch.training import Training

# Lightning is published under two package names, and a Trainer accepts only callbacks from its own package.
if "pytorch_lightning" in sys.modules and "lightning.pytorch" not in sys.modules:
    from pytorch_lightning import Callback
else:
    try:
        from lightning.pytorch import Callback
    except ImportError:
        from pytorch_lightning import Callback


class AcrossCallback(Callback):
    """Divides the Trainer's steps among the providers: `Trainer(..., callbacks=[AcrossCallback()])`.

    In a pod, it saves checkpoints and resumes automatically. See `dekuper.torch.across` for `sync_every`.
    """

    def __init__(self, *, sync_every: int | None = None) -> None:
        self._sync_every = sync_every
        self._training: Training | None = None
        self._global_step = 0
        self._epoch_schedulers: list[Any] = []

    def on_train_start(self, trainer: Any, module: Any) -> None:
        if not is_in_pod(os.environ):
            return
        _validate_trainer(trainer)
        self._global_step = 0
        self._epoch_schedulers = []
        saved = {"optimizer": trainer.optimizers[0], "precision": trainer.precision_plugin}
        scheduler = None
        for index, config in enumerate(trainer.lr_scheduler_configs):
            if config.interval == "step" and config.frequency == 1 and not config.reduce_on_plateau and not scheduler:
                scheduler = config.scheduler
                continue
            saved[f"scheduler {index}"] = config.scheduler
            if config.interval == "epoch" and config.frequency == 1 and not config.reduce_on_plateau:
                # Stop Lightning from stepping this scheduler. It must follow the epochs of the whole run,
                # whereas Lightning counts only those of this process since it started.
                config.frequency = sys.maxsize
                self._epoch_schedulers.append(config.scheduler)
        steps = int(trainer.estimated_stepping_batches)
        self._training = training = Training(trainer.model, saved, scheduler, steps, self._sync_every)
        training.start()
        loader = trainer.train_dataloader
        accumulate = trainer.accumulate_grad_batches
        if prepare_framework_loader(loader, training.placement, training.own_steps, accumulate, training.loop_index):
            with torch.random.fork_rng(devices=[]):
                # Lightning has already prefetched from the unsharded loader, so restart its iterator.
                iter(trainer.fit_loop._data_fetcher)
        shield_running_workers_from_sigterm()
        self._apply_progress(trainer, training)

    def on_train_batch_end(self, trainer: Any, *_: Any) -> None:
        if self._training and trainer.global_step > self._global_step:
            self._global_step = trainer.global_step
            self._training.after_step()
            self._apply_progress(trainer, self._training)

    def on_train_end(self, *_: Any) -> None:
        if self._training:
            self._training.close()

    def on_exception(self, *_: Any) -> None:
        self.on_train_end()

    def _apply_progress(self, trainer: Any, training: Training) -> None:
        """Advances the per-epoch schedulers to the run's epoch, and stops the Trainer at the run's end."""
        steps_in_epoch = ceil_div(trainer.num_training_batches, trainer.accumulate_grad_batches)
        for scheduler in self._epoch_schedulers:
            while scheduler.last_epoch < training.global_steps // steps_in_epoch:
                scheduler.step()
        if training.is_finished:
            trainer.fit_loop.min_epochs = trainer.fit_loop.epoch_loop.min_steps = None
            trainer.should_stop = True


def _validate_trainer(trainer: Any) -> None:
    if len(trainer.optimizers) != 1:
        raise TrainingError(f"AcrossCallback needs one optimizer, and the module has {len(trainer.optimizers)}.")
    if not isinstance(trainer.train_dataloader, DataLoader) or trainer.reload_dataloaders_every_n_epochs:
        raise TrainingError("AcrossCallback needs one DataLoader for the whole training.")
    if not 0 < trainer.estimated_stepping_batches < float("inf"):
        raise TrainingError("AcrossCallback needs the length of the training. Set max_steps.")
    if trainer.global_step > 0:
        raise TrainingError("AcrossCallback resumes by itself. Remove ckpt_path.")
