"""Tests the Trainer and Lightning callbacks against the real libraries."""

import os
import signal
from functools import partial

import lightning
import peft
import torch
from accelerate_on_cpus import fsdp_arguments
from cluster import ClusterTest, model_digest
from dekuper.torch.lightning import AcrossCallback as LightningCallback
from dekuper.torch.ranks import rank_and_size
from dekuper.torch.tensors import is_sharded
from dekuper.torch.transformers import AcrossCallback as TrainerCallback
from lightning.pytorch.strategies import ModelParallelStrategy
from regression import distribute_model, make_dataset
from torch.utils.data import DataLoader
from transformers import GPT2Config, GPT2LMHeadModel, Trainer, TrainingArguments

DATASET_SIZE = 336
BATCH_SIZE = 4
ACCUMULATION_STEPS = 2
EPOCHS = 3


def record_batch(seen, indices, stop_at):
    seen.append(indices.tolist())
    if len(seen) == stop_at:
        os.killpg(0, signal.SIGTERM)


def train_with_trainer(has_callback=True, stop_at=None, sharded=False):
    """Fine-tunes a tiny GPT-2 with LoRA to count. The first token of each sample is its index in the dataset."""
    torch.manual_seed(0)
    sizes = {"vocab_size": DATASET_SIZE, "n_positions": 8, "n_embd": 32, "n_layer": 1, "n_head": 2}
    config = GPT2Config(**sizes, resid_pdrop=0, embd_pdrop=0, attn_pdrop=0, initializer_range=0.2)
    model = peft.get_peft_model(GPT2LMHeadModel(config), peft.LoraConfig(target_modules="all-linear"))
    rows = torch.tensor([[index, *range(7)] for index in range(DATASET_SIZE)])
    before = model(input_ids=rows, labels=rows).loss.item()
    seen = []
    hook = model.get_input_embeddings().register_forward_pre_hook(
        lambda _, args: record_batch(seen, args[0][:, 0], stop_at)
    )
    args = TrainingArguments(
        "out",
        num_train_epochs=EPOCHS,
        per_device_train_batch_size=BATCH_SIZE,
        gradient_accumulation_steps=ACCUMULATION_STEPS,
        learning_rate=0.02,
        use_cpu=True,
        save_strategy="no",
        report_to=[],
        disable_tqdm=True,
        **(fsdp_arguments("GPT2Block") if sharded else {}),
    )
    data = [{"input_ids": row, "labels": row} for row in rows]
    callbacks = [TrainerCallback(sync_every=2)] if has_callback else []
    trainer = Trainer(model, args, train_dataset=data, callbacks=callbacks)
    trainer.train()
    hook.remove()
    assert any(map(is_sharded, model.parameters())) == sharded
    relative_loss = model(input_ids=rows, labels=rows).loss.item() / before
    return {
        "digest": model_digest(model),
        "seen": seen,
        "loss": relative_loss,
        "lr": trainer.optimizer.param_groups[0]["lr"],
    }


def train_with_lightning(has_callback=True, stop_at=None, interval="step", sharded=False):
    seen = []
    data = make_dataset(DATASET_SIZE)

    class Regression(lightning.LightningModule):
        def __init__(self):
            super().__init__()
            self.net = torch.nn.Sequential(torch.nn.Linear(16, 64), torch.nn.Linear(64, 4))

        def configure_model(self):
            if sharded:
                distribute_model(self.net, sharded)

        def forward(self, x, y):
            return torch.nn.functional.mse_loss(self.net(x), y)

        def training_step(self, batch):
            record_batch(seen, batch[0], stop_at)
            return self(*batch[1:])

        def configure_optimizers(self):
            optimizer = torch.optim.Adam(self.parameters(), 0.02)
            length = self.trainer.estimated_stepping_batches if interval == "step" else EPOCHS
            scheduler = torch.optim.lr_scheduler.LinearLR(optimizer, 1, 0, length)
            return [optimizer], [{"scheduler": scheduler, "interval": interval}]

    torch.manual_seed(0)
    module = Regression()
    before = module(*data.tensors[1:]).item()
    trainer = lightning.Trainer(
        max_epochs=EPOCHS,
        accumulate_grad_batches=ACCUMULATION_STEPS,
        accelerator="cpu",
        devices=rank_and_size()[1],
        strategy=ModelParallelStrategy(data_parallel_size=2, tensor_parallel_size=1) if sharded else "auto",
        barebones=True,
        callbacks=[LightningCallback(sync_every=2)] if has_callback else [],
    )
    trainer.fit(module, DataLoader(data, BATCH_SIZE, num_workers=1))
    relative_loss = module(*data.tensors[1:]).item() / before
    return {
        "digest": model_digest(module),
        "seen": seen,
        "loss": relative_loss,
        "lr": trainer.optimizers[0].param_groups[0]["lr"],
    }


class CallbackTests:
    ranks = 1
    """The number of processes in the single-provider test."""

    def test_one_provider_matches_plain_training_even_after_restarts(self):
        start = partial(self.start, ranks=self.ranks)
        stopped = start(lambda: self.train(stop_at=100))
        self.assertEqual(stopped.exit_codes(), [143] * self.ranks, stopped.log())
        resumed = start(self.train)
        self.assertEqual(len(resumed.results()[0]["seen"]), EPOCHS * DATASET_SIZE // BATCH_SIZE // self.ranks - 100)
        plain = start(lambda: self.train(has_callback=False), providers=0)
        self.assert_same_model(plain, resumed, start(self.train), start(self.train, providers=0))

    def test_two_providers_of_two_ranks_share_data_and_schedule_and_learn_one_model(self):
        results = self.assert_same_model(*(self.start(self.train, index, providers=2, ranks=2) for index in range(2)))
        first_epoch = [
            row for result in results for batch in result["seen"][: DATASET_SIZE // BATCH_SIZE // 4] for row in batch
        ]
        self.assertEqual(len(first_epoch), len(set(first_epoch)))
        self.assertGreaterEqual(sum(len(result["seen"]) for result in results), EPOCHS * DATASET_SIZE // BATCH_SIZE)
        self.assertLess(results[0]["loss"], 0.7)
        self.assertLess(min(result["lr"] for result in results), 0.01)


class HuggingFaceTrainer(CallbackTests, ClusterTest):
    train = staticmethod(train_with_trainer)


class HuggingFaceTrainerUnderFsdp(CallbackTests, ClusterTest):
    ranks = 2
    train = staticmethod(partial(train_with_trainer, sharded=True))


class LightningUnderFsdp(CallbackTests, ClusterTest):
    ranks = 2
    train = staticmethod(partial(train_with_lightning, sharded=True))


class Lightning(CallbackTests, ClusterTest):
    train = staticmethod(train_with_lightning)


class LightningWithEpochSchedule(CallbackTests, ClusterTest):
    def train(self, **options):
        return train_with_lightning(interval="epoch", **options)
