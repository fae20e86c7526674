"""Runs the example scripts in one pod, and writes the output of each run to /output/NAME.

The scripts run in forked processes, so that torch is imported only once.
"""

import importlib
import itertools
import multiprocessing
import os
import runpy
import sys
from pathlib import Path

EXAMPLES_DIR = Path.cwd()
ports = itertools.count(29600)


def execute(script: Path, env: dict[str, object]) -> None:
    os.environ.update({name: str(value) for name, value in env.items()})
    os.chdir(script.parent)
    runpy.run_path(str(script), run_name="__main__")


def run(name: str, script: str, processes: int = 1, **env: int) -> None:
    """Runs a script in a group of processes, as torchrun does.

    Runs with the same `name` share their checkpoints.
    """
    output = Path("/output", name)
    checkpoints = Path("/tmp", name)
    for folder in (output, checkpoints):
        folder.mkdir(exist_ok=True)
    group = {
        "DEKUPER_OUTPUT_DIR": output,
        "CHECKPOINT_DIR": checkpoints,
        "WORLD_SIZE": processes,
        "MASTER_PORT": next(ports),
    }
    running = []
    for rank in range(processes):
        args = (EXAMPLES_DIR / script, {**group, **env, "RANK": rank})
        running.append(multiprocessing.get_context("fork").Process(target=execute, args=args))
        running[-1].start()
    for process in running:
        process.join()
        if process.exitcode != 0:
            sys.exit(f"{name} ended with {process.exitcode}")


# Creating an optimizer triggers this slow import, so do it once before forking.
importlib.import_module("torch._dynamo")

run("ddp-alone", "train-ddp/train.py")
run("ddp-four", "train-ddp/train.py", processes=4)
for steps in (100, 200):
    run("ddp-resumed", "train-ddp/train.py", processes=2, STEPS=steps)
run("tune-whole", "tiny-lm/tune.py", STEPS=70)
for steps in (50, 70):
    run("tune-resumed", "tiny-lm/tune.py", STEPS=steps)
