"""Runs providers as groups of real processes on loopback. They are forks, because importing torch takes seconds."""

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
from dekuper.torch.loops import LOOPS, Loops
from dekuper.torch.tensors import is_sharded

with suppress(ImportError):
    importlib.import_module("torch._dynamo")  # Optimizers import it when they are made.
archive.import_dcp()
torch.set_num_threads(1)
FORK = multiprocessing.get_context("fork")
PATIENCE_SECONDS = 240
needs_fsdp = unittest.skipIf(torch.__version__ < "2.6", "it has no FSDP2")
"""On CPUs, that needs torch 2.13 or the local market's image."""


def digest(model):
    values = (value.full_tensor() if is_sharded(value) else value for value in model.state_dict().values())
    return hashlib.sha256(b"".join(map(to_bytes, values))).hexdigest()


def free_ports():
    """Returns the first of four. They lie below those of outgoing connections."""
    while True:
        port = random.SystemRandom().randrange(20_000, 30_000, 4)
        with suppress(OSError):
            for offset in range(4):
                socket.create_server(("127.0.0.2", port + offset)).close()
            return port


class Pause:
    """Holds a provider in a step once it has made so many, until the test lets it go."""

    def __init__(self, steps):
        self._steps, self._reached, self._released = steps, FORK.RawValue("b"), FORK.RawValue("b")

    def __call__(self, loop):
        if loop.own_steps >= self._steps:
            self.reach()
            until(self.is_released)

    def reach(self):
        self._reached.value = True

    def is_released(self):
        return self._released.value

    def wait(self):
        until(lambda: self._reached.value)

    def release(self):
        self._released.value = True


def impatient(train):
    def run():
        syncs.REJOIN_SECONDS = syncs.FIRST_JOIN_SECONDS = 0
        return train()

    return run


def until(holds, describe=str):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not holds():
        assert time.monotonic() < deadline, f"waited in vain\n{describe()}"
        time.sleep(0.01)


class Provider:
    """One start of a provider's processes. Each calls `script`."""

    def __init__(self, folder, env, ranks, script):
        self._folder = Path(tempfile.mkdtemp(dir=folder))
        (self._folder / "log").touch()
        self.processes = [FORK.Process(target=self._run, args=(env, rank, ranks, script)) for rank in range(ranks)]
        for process in self.processes:
            process.start()

    def _run(self, env, rank, ranks, script):
        os.setsid()  # as under torchrun
        torch.set_num_threads(1)  # After a fork, torch renews its thread pool at the first use, and without a lock.
        os.chdir(self._folder)
        for stream in (sys.stdout, sys.stderr):
            os.dup2(os.open("log", os.O_WRONLY | os.O_APPEND), stream.fileno())
        for name in ("DEKUPER_PROVIDERS", "NODE_RANK"):  # of the pod around the tests
            os.environ.pop(name, None)
        os.environ.update({name: str(value) for name, value in env.items()}, GLOO_SOCKET_IFNAME="lo")
        syncs.REJOIN_SECONDS = syncs.FIRST_JOIN_SECONDS = syncs.LINGER_SECONDS = PATIENCE_SECONDS
        vars(LOOPS).update(vars(Loops()))  # Tests in the parent process have begun loops too.
        if ranks > 1:
            os.environ.update(RANK=str(rank), LOCAL_RANK=str(rank), WORLD_SIZE=str(ranks), LOCAL_WORLD_SIZE=str(ranks))
            os.environ.update(GROUP_RANK="0", TORCHELASTIC_RUN_ID="test", MASTER_ADDR="127.0.0.1", MASTER_PORT="1")
            dist.init_process_group("gloo", f"file://{self._folder}/store", rank=rank, world_size=ranks)
        torch.save(script(), f"{rank}.pt")

    def log(self):
        return (self._folder / "log").read_text()

    def wait_for(self, text):
        until(lambda: text in self.log() or not self.processes[0].is_alive(), self.log)
        assert text in self.log(), self.log()

    def signal(self, number):
        for process in self.processes:
            if process.is_alive():
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, number)

    def exit_codes(self):
        until(lambda: not any(process.is_alive() for process in self.processes), self.log)
        return [process.exitcode for process in self.processes]

    def results(self):
        assert set(self.exit_codes()) == {0}, self.log()
        return [torch.load(self._folder / f"{rank}.pt", weights_only=False) for rank in range(len(self.processes))]


class ClusterTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder, self.port = Path(folder.name), free_ports()

    def start(self, script, provider=0, of=1, ranks=1, disk="first"):
        """`of=0` runs outside of Dekuper. Starts with the same `disk` share their checkpoints."""
        (self.folder / disk).mkdir(exist_ok=True)
        env = {
            "DEKUPER_PROVIDER": provider,
            "DEKUPER_PROVIDERS": of,
            "NODE_IPS": ",".join(f"127.0.0.{2 + index}" for index in range(of)),
            "SYNC_PORT": self.port,
            "CHECKPOINT_DIR": self.folder / disk,
        }
        started = Provider(self.folder, env if of else {}, ranks, script)
        self.addCleanup(started.exit_codes)
        self.addCleanup(started.signal, signal.SIGKILL)
        return started

    def one_model(self, *providers):
        """Asserts that all processes end with the same bits. Returns their results."""
        results = [result for provider in providers for result in provider.results()]
        self.assertEqual(len({result["digest"] for result in results}), 1, [provider.log() for provider in providers])
        return results
