"""Saves checkpoints with the library named in its argument, and crashes partway through writing the third.

After a restart, it crashes at the same step again, which is then its first save.
"""

import os
import resource
import signal
import sys
import time
from pathlib import Path

import torch

CHECKPOINT_DIR = Path(os.environ["CHECKPOINT_DIR"], "sft_epoch3")
CHECKPOINT_DIR.mkdir(exist_ok=True)
LOG_FILE = (CHECKPOINT_DIR / "log_rank0.txt").open("a")
DATASET = [{"rows": row} for row in torch.randn(64, 600)]


class Model(torch.nn.Linear):
    def __init__(self):
        super().__init__(600, 600)
        self.register_buffer("saved_at", torch.zeros(1))

    def forward(self, rows):
        return {"loss": super().forward(rows).square().mean()}


model = Model()
optimizer = torch.optim.Adam(model.parameters())


def report_restored_step():
    found = {int(model.saved_at), *([int(moments["step"]) for moments in optimizer.state.values()] or [0])}
    print(f"began after {found.pop()}" if len(found) == 1 else f"MIXED: {found}", flush=True)
    if os.environ["ATTEMPT"] == "3":
        os._exit(0)


def before_save(step):
    for out in (sys.stdout, LOG_FILE):
        print(f"step {step - 1}", file=out, flush=True)
    model.saved_at.fill_(step)
    time.sleep(2)
    if step == 3:
        while not Path("/tmp/.dekuper-go").exists():
            time.sleep(0.2)
        # Limit the file size so that the model (1.4 MB) is saved, but saving the optimizer (2.9 MB) kills the
        # process.
        signal.signal(signal.SIGXFSZ, signal.SIG_DFL)
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        resource.setrlimit(resource.RLIMIT_FSIZE, (2_000_000, 2_000_000))


def train_and_save(save):
    report_restored_step()
    for step in range(int(model.saved_at) + 1, 9):
        model(**DATASET[0])["loss"].backward()
        optimizer.step()
        before_save(step)
        save()


def train_with_accelerate():
    from accelerate import Accelerator

    accelerator = Accelerator(cpu=True)
    last = CHECKPOINT_DIR / "last"
    accelerator.prepare(model, optimizer)
    if last.exists():
        accelerator.load_state(last)
    train_and_save(lambda: accelerator.save_state(last))


def train_with_dcp():
    from torch.distributed import checkpoint
    from torch.distributed.checkpoint.state_dict import get_state_dict

    def state():
        return dict(zip(("model", "optimizer"), get_state_dict(model, optimizer)))

    if (CHECKPOINT_DIR / "last").exists():
        checkpoint.load(state(), checkpoint_id=CHECKPOINT_DIR / "last")
    train_and_save(lambda: checkpoint.save(state(), checkpoint_id=CHECKPOINT_DIR / "last"))


def train_with_trainer():
    from transformers import Trainer, TrainerCallback, TrainingArguments
    from transformers.trainer_utils import get_last_checkpoint

    class Hooks(TrainerCallback):
        def on_train_begin(self, *_, **__):
            report_restored_step()

        def on_step_end(self, args, state, *_, **__):
            before_save(state.global_step)

    args = TrainingArguments(
        str(CHECKPOINT_DIR), max_steps=9, save_steps=1, use_cpu=True, report_to=[], disable_tqdm=True
    )
    training = Trainer(model, args, train_dataset=DATASET, optimizers=(optimizer, None), callbacks=[Hooks()])
    training.train(get_last_checkpoint(CHECKPOINT_DIR))


def train_with_lightning():
    from lightning import pytorch as pl

    class Module(pl.LightningModule):
        def __init__(self):
            super().__init__()
            self.model = model

        def configure_optimizers(self):
            return optimizer

        def on_train_start(self):
            report_restored_step()

        def training_step(self, batch):
            before_save(self.global_step + 1)
            return self.model(**batch)

    saving = pl.callbacks.ModelCheckpoint(CHECKPOINT_DIR, every_n_train_steps=1, save_last=True)
    training = pl.Trainer(max_steps=9, callbacks=[saving], logger=False, enable_progress_bar=False, accelerator="cpu")
    training.fit(Module(), torch.utils.data.DataLoader(DATASET), ckpt_path="last")


TRAIN_BY_LIBRARY = {
    "accelerate": train_with_accelerate,
    "dcp": train_with_dcp,
    "trainer": train_with_trainer,
    "lightning": train_with_lightning,
}
TRAIN_BY_LIBRARY[sys.argv[1]]()
