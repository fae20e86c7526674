import errno
import os
import random
import shutil
import signal
import threading
from unittest import mock

import dekuper.torch
import torch
import torch.distributed as dist
from cluster import ClusterTest, model_digest
from dekuper.torch import archive, checkpoint
from regression import signal_at_step, training_script
from torch import nn


def saving_every_step(train):
    def run():
        checkpoint.MIN_SAVE_INTERVAL_SECONDS = 0
        checkpoint.MAX_STALL_FRACTION = 1e9
        checkpoint.MAX_WRITE_FRACTION = 1e9
        return train()

    return run


def fine_tuning_script(stop_at=None, seed=0):
    """Returns a script that fine-tunes a model with a large frozen layer, and modifies that layer's bias directly."""

    def train():
        torch.manual_seed(seed)
        random.seed(0)
        net = nn.Sequential(nn.Linear(512, 512).requires_grad_(False), nn.BatchNorm1d(512), nn.Linear(512, 1))
        optimizer = torch.optim.Adam(parameter for parameter in net.parameters() if parameter.requires_grad)
        loop = dekuper.torch.across(net, optimizer, [0], steps=8)
        for _ in loop:
            optimizer.zero_grad()
            net(torch.randn(4, 512)).square().mean().backward()
            optimizer.step()
            net[0].bias.data.add_(random.random())
            signal_at_step(stop_at, signal.SIGTERM)(loop)
        return {"digest": model_digest(net)}

    return train


class CheckpointTest(ClusterTest):
    def checkpoint_files(self, pattern="*"):
        return sorted(self.folder.glob(f"first/dekuper-0/*/*/{pattern}"))

    def test_resuming_reproduces_dropout_and_shuffling(self):
        # An epoch has 13 steps, so the script is stopped before, at and after an epoch boundary.
        for disk, workers, stops in (("a", 0, (9, 13, 15)), ("b", 1, (15,))):
            options = {"rows": 200, "dropout": 0.2, "workers": workers}
            for stop in stops:
                self.start(
                    training_script(30, on_step=signal_at_step(stop, signal.SIGTERM), **options), disk=disk
                ).exit_codes()
            resumed = self.start(training_script(30, **options), disk=disk)
            results = self.assert_same_model(
                resumed, self.start(training_script(30, plain=True, **options), providers=0)
            )
            self.assertEqual(len(results[0]["schedule"]), 15)

    def test_a_frozen_base_is_not_saved_but_what_changes_in_it_is(self):
        self.assertEqual(self.start(fine_tuning_script(stop_at=4)).exit_codes(), [143])
        self.assertLess(sum(map(os.path.getsize, self.checkpoint_files())), 512 * 512)
        self.assert_same_model(self.start(fine_tuning_script()), self.start(fine_tuning_script(), providers=0))

    def test_a_changed_frozen_base_model_ends_the_script_unless_it_is_allowed(self):
        self.start(fine_tuning_script(stop_at=4)).exit_codes()
        refused = self.start(fine_tuning_script(seed=1))
        self.assertEqual(refused.exit_codes(), [1])
        self.assertRegex(refused.log(), "frozen 0.weight is not saved, and differs.*--allow frozen-changed")

        def allowed():
            os.environ["ALLOWED_FINDINGS"] = "frozen-changed"
            return fine_tuning_script(seed=1)()

        self.assertEqual(self.start(allowed).exit_codes(), [0])

    def test_a_schedule_that_would_not_be_saved_is_refused(self):
        net = nn.Linear(4, 1)
        optimizer = torch.optim.SGD(net.parameters(), 1)
        torch.optim.lr_scheduler.StepLR(optimizer, 2)
        with self.assertRaisesRegex(dekuper.torch.TrainingError, "scheduler=.*--allow schedule-not-passed"):
            dekuper.torch.across(net, optimizer, [0], steps=4)

    def test_training_continues_during_a_background_save_without_altering_it(self):
        def train():
            write = archive.write
            may_write = threading.Event()
            checkpoint.CGROUP_MEMORY_LIMIT_FILES = ()

            def write_late(folder, *args):
                if folder.name != "checkpoint-1":
                    may_write.wait()
                write(folder, *args)

            def on_step(loop):
                if loop.own_steps == 6:
                    may_write.set()
                    checkpoint._wait_for_writers()
                    dist.barrier()
                    os.killpg(0, signal.SIGKILL)

            with mock.patch.object(archive, "write", write_late):
                training_script(12, on_step=on_step)()

        self.start(saving_every_step(train), ranks=2).exit_codes()
        self.assertEqual({path.parent.name for path in self.checkpoint_files()}, {"checkpoint-2"})
        resumed = self.start(training_script(12), ranks=2).results()[0]
        uninterrupted = self.start(training_script(12), ranks=2, disk="other").results()[0]
        self.assertEqual((resumed["digest"], len(resumed["schedule"])), (uninterrupted["digest"], 10))

    def test_saves_block_when_there_is_no_memory_for_a_copy(self):
        limit = self.folder / "memory.max"
        limit.write_text("1000000\n")
        with mock.patch.object(checkpoint, "CGROUP_MEMORY_LIMIT_FILES", [limit]):
            self.start(saving_every_step(training_script(12, on_step=signal_at_step(5, signal.SIGKILL)))).exit_codes()
        self.assertEqual(len(self.start(training_script(12)).results()[0]["schedule"]), 8)

    def test_a_failed_background_save_ends_training_and_keeps_the_previous_checkpoint(self):
        write = archive.write

        def fail_after_first_write(folder, *args):
            if folder.name != "checkpoint-1":
                (folder / "__0_0.distcp").write_bytes(b"half")
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
            write(folder, *args)

        with mock.patch.object(archive, "write", fail_after_first_write):
            self.start(saving_every_step(training_script(12))).wait_for("checkpoint-2: [Errno 28] No space left")
        self.assertEqual(len(self.start(training_script(12)).results()[0]["schedule"]), 11)

    def test_under_ddp_each_process_writes_a_share_and_needs_only_its_own_file(self):
        options = {"width": 4096, "rows": 128}
        self.start(training_script(6, on_step=signal_at_step(3, signal.SIGTERM), **options), ranks=2).exit_codes()
        sizes = list(map(os.path.getsize, self.checkpoint_files("*.distcp")))
        self.assertLess(max(sizes), 0.7 * sum(sizes))
        # Give each rank a folder with only its own shard file, as the task setting `shards: own` does.
        for rank in range(2):
            shutil.copytree(self.folder / "first", self.folder / f"own-{rank}")
            next(self.folder.glob(f"own-{rank}/*/*/*/__{1 - rank}_0.distcp")).unlink()

        def train():
            os.environ["CHECKPOINT_DIR"] = str(self.folder / f"own-{dist.get_rank()}")
            return training_script(6, **options)()

        resumed = self.start(train, ranks=2).results()[0]
        self.assertEqual(
            resumed["digest"], self.start(training_script(6, **options), ranks=2, disk="b").results()[0]["digest"]
        )
        self.start(training_script(6, **options), disk="own-0").wait_for("remove `shards: own`")

    def test_a_ddp_checkpoint_resumes_with_fewer_processes(self):
        self.start(training_script(12, on_step=signal_at_step(5, signal.SIGTERM)), ranks=3).exit_codes()
        self.assertEqual(len(self.start(training_script(12), ranks=2).results()[0]["schedule"]), 7)

    def test_checkpoints_of_release_0_2_0_can_be_resumed(self):
        def write_single_file(provider, steps, syncs):
            def on_step(loop):
                if loop.own_steps == steps:
                    parts = {
                        name: part.state_dict()
                        for name, part in {**loop._training._components, "model": loop.net}.items()
                    }
                    state = {"parts": parts, "counts": (steps, steps, steps), "syncs": syncs}
                    torch.save(state, self.folder / f"first/dekuper-{provider}.pt", pickle_protocol=4)
                    os.killpg(0, signal.SIGKILL)

            (self.folder / "first").mkdir(exist_ok=True)
            self.start(training_script(30, on_step=on_step), providers=0).exit_codes()

        write_single_file(0, 7, None)
        resumed = self.start(training_script(30), ranks=2).results()[0]
        self.assertEqual((resumed["schedule"][0], len(resumed["schedule"])), ((7, 7), 23))
        self.assertEqual([path.name for path in (self.folder / "first").glob("dekuper-0*")], ["dekuper-0"])
        shutil.rmtree(self.folder / "first")
        for provider in range(2):
            version = {"base": "", "updates": {}, "steps": {"0.a": 5, "1.b": 5}}
            write_single_file(
                provider, 12, {"replica": {"version": version}, "outer": {}, "unsent_steps": 2 * provider}
            )
        results = self.assert_same_model(*(self.start(training_script(30), index, providers=2) for index in range(2)))
        self.assertEqual([result["own"] - len(result["schedule"]) for result in results], [5, 7])
