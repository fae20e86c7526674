"""Simulates providers as groups of real processes on loopback addresses.

The processes are forked, because importing torch again in each would take seconds.
"""

import hashlib
import importlib
import multiprocessing
import os
import random
import signal
import socket
import sys
import tempfile
import time
import unittest
from contextlib import suppress
from pathlib import Path

import torch
import torch.distributed as dist
from dekuper.torch import archive, syncs
from dekuper.torch.codec import to_bytes
from dekuper.torch.loops import LOOP_REGISTRY, LoopRegistry
from dekuper.torch.tensors import is_sharded

with suppress(ImportError):
    # Creating an optimizer triggers this slow import, so do it once before forking.
    importlib.import_module("torch._dynamo")
archive.import_distributed_checkpoint()
torch.set_num_threads(1)
FORK_CONTEXT = multiprocessing.get_context("fork")
WAIT_TIMEOUT_SECONDS = 240
needs_fsdp = unittest.skipIf(torch.__version__ < "2.6", "it has no FSDP2")
"""Skips a test if torch has no FSDP2. Running FSDP2 on CPUs needs torch 2.13 or the local market's image."""


def model_digest(model):
    values = (value.full_tensor() if is_sharded(value) else value for value in model.state_dict().values())
    return hashlib.sha256(b"".join(map(to_bytes, values))).hexdigest()


def find_free_port_range():
    """Returns the first of four consecutive free ports, below the ephemeral range that outgoing connections use."""
    while True:
        port = random.SystemRandom().randrange(20_000, 30_000, 4)
        with suppress(OSError):
            for offset in range(4):
                socket.create_server(("127.0.0.2", port + offset)).close()
            return port


class Pause:
    """A step hook that blocks a provider after the given number of steps, until the test calls `release`."""

    def __init__(self, steps):
        self._steps = steps
        self._reached = FORK_CONTEXT.RawValue("b")
        self._released = FORK_CONTEXT.RawValue("b")

    def __call__(self, loop):
        if loop.own_steps >= self._steps:
            self.mark_reached()
            wait_until(self.is_released)

    def mark_reached(self):
        self._reached.value = True

    def is_released(self):
        return self._released.value

    def wait(self):
        wait_until(lambda: self._reached.value)

    def release(self):
        self._released.value = True


def without_join_wait(train):
    def run():
        syncs.REJOIN_TIMEOUT_SECONDS = syncs.FIRST_JOIN_TIMEOUT_SECONDS = 0
        return train()

    return run


def wait_until(condition, describe=str):
    deadline = time.monotonic() + WAIT_TIMEOUT_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"waited in vain\n{describe()}"
        time.sleep(0.01)


class SimulatedProvider:
    """The processes of one simulated provider, each of which runs `training_script` once."""

    def __init__(self, folder, env, ranks, training_script):
        self._folder = Path(tempfile.mkdtemp(dir=folder))
        (self._folder / "log").touch()
        self.processes = [
            FORK_CONTEXT.Process(target=self._run, args=(env, rank, ranks, training_script)) for rank in range(ranks)
        ]
        for process in self.processes:
            process.start()

    def _run(self, env, rank, ranks, training_script):
        # Give each rank its own session and process group, as torchrun does.
        os.setsid()
        # Recreate torch's thread pool now. After a fork, torch does so on first use, which is not
        # thread-safe.
        torch.set_num_threads(1)
        os.chdir(self._folder)
        for stream in (sys.stdout, sys.stderr):
            os.dup2(os.open("log", os.O_WRONLY | os.O_APPEND), stream.fileno())
        # The tests may themselves run in a pod, whose variables must not leak into the simulated provider.
        for name in ("DEKUPER_PROVIDERS", "NODE_RANK"):
            os.environ.pop(name, None)
        os.environ.update({name: str(value) for name, value in env.items()}, GLOO_SOCKET_IFNAME="lo")
        syncs.REJOIN_TIMEOUT_SECONDS = syncs.FIRST_JOIN_TIMEOUT_SECONDS = syncs.LOST_PEER_GRACE_SECONDS = (
            WAIT_TIMEOUT_SECONDS
        )
        # Reset the loop registry, because other tests may have run training loops in the parent process.
        vars(LOOP_REGISTRY).update(vars(LoopRegistry()))
        if ranks > 1:
            os.environ.update(RANK=str(rank), LOCAL_RANK=str(rank), WORLD_SIZE=str(ranks), LOCAL_WORLD_SIZE=str(ranks))
            os.environ.update(GROUP_RANK="0", TORCHELASTIC_RUN_ID="test", MASTER_ADDR="127.0.0.1", MASTER_PORT="1")
            dist.init_process_group("gloo", f"file://{self._folder}/store", rank=rank, world_size=ranks)
        torch.save(training_script(), f"{rank}.pt")

    def log(self):
        return (self._folder / "log").read_text()

    def wait_for(self, text):
        wait_until(lambda: text in self.log() or not self.processes[0].is_alive(), self.log)
        assert text in self.log(), self.log()

    def signal(self, number):
        for process in self.processes:
            if process.is_alive():
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, number)

    def exit_codes(self):
        wait_until(lambda: not any(process.is_alive() for process in self.processes), self.log)
        return [process.exitcode for process in self.processes]

    def results(self):
        assert set(self.exit_codes()) == {0}, self.log()
        return [torch.load(self._folder / f"{rank}.pt", weights_only=False) for rank in range(len(self.processes))]


class ClusterTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)
        self.port = find_free_port_range()

    def start(self, training_script, provider=0, providers=1, ranks=1, disk="first"):
        """Starts one provider of a run.

        With `providers=0`, the script runs as it would outside Dekuper. Providers that are started with the
        same `disk` name share a checkpoint folder.
        """
        (self.folder / disk).mkdir(exist_ok=True)
        env = {
            "DEKUPER_PROVIDER": provider,
            "DEKUPER_PROVIDERS": providers,
            "NODE_IPS": ",".join(f"127.0.0.{2 + index}" for index in range(providers)),
            "SYNC_PORT": self.port,
            "CHECKPOINT_DIR": self.folder / disk,
        }
        started = SimulatedProvider(self.folder, env if providers else {}, ranks, training_script)
        self.addCleanup(started.exit_codes)
        self.addCleanup(started.signal, signal.SIGKILL)
        return started

    def assert_same_model(self, *providers):
        """Asserts that all processes finish with bit-identical weights, and returns their results."""
        results = [result for provider in providers for result in provider.results()]
        self.assertEqual(len({result["digest"] for result in results}), 1, [provider.log() for provider in providers])
        return results
