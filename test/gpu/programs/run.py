"""Runs the programs of a plan from list.ts, and prints a line for each, with its output if it has failed.

Importing the libraries takes longer than most programs, so each program is a fork of this process.
"""

import faulthandler
import gc
import importlib
import json
import multiprocessing
import os
import runpy
import shutil
import socket
import sys
import tempfile
import time
from multiprocessing.connection import wait
from pathlib import Path
from typing import Any

LIBRARIES = [
    "torch._inductor.compile_fx",
    "transformers.trainer",
    "transformers.modeling_layers",
    "peft",
    "tiny_models",
]
CHAINS_AT_ONCE = 2
TIMEOUT_SECONDS = 400
SHOWN_LINES = 40
SKIPPED = 77

Fork = multiprocessing.get_context("fork").Process


def import_libraries() -> None:
    # CUDA fails in the fork of a process that has used it. With this variable, torch asks NVML whether there is a card.
    os.environ["PYTORCH_NVML_BASED_CUDA_CHECK"] = "1"
    gc.disable()
    for name in LIBRARIES:
        importlib.import_module(name)
    gc.freeze()  # or each collection would copy the libraries' memory into the fork
    gc.enable()
    del os.environ["PYTORCH_NVML_BASED_CUDA_CHECK"]


def torchrun_variables() -> dict[str, str]:
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = {"MASTER_ADDR": "127.0.0.1", "MASTER_PORT": str(server.getsockname()[1])}
    return {"RANK": "0", "LOCAL_RANK": "0", "WORLD_SIZE": "1", "LOCAL_WORLD_SIZE": "1", **address}


def run_program(program: dict[str, Any], folder: Path, output: Path) -> None:
    import torch
    from tiny_models import save_model

    faulthandler.enable()
    faulthandler.dump_traceback_later(TIMEOUT_SECONDS, exit=True)
    os.chdir(folder)
    with open("log", "w") as log:
        for stream in (sys.stdout, sys.stderr):
            os.dup2(log.fileno(), stream.fileno())
    # With caches of its own, each program compiles what it needs.
    own = {name: str(folder / name) for name in ("CHECKPOINT_DIR", "TRITON_CACHE_DIR", "TORCHINDUCTOR_CACHE_DIR")}
    # A commit is about the whole pod, which the programs share.
    os.environ.pop("DEKUPER_COMMIT_SOCKET", None)
    group = torchrun_variables() if program.get("usesTorchrun") else {}
    os.environ.update(own | group | program.get("env", {}), HOME=str(folder), DEKUPER_OUTPUT_DIR=str(output))
    assert torch.cuda.is_available(), "torch finds no GPU."
    if float("{}.{}".format(*torch.cuda.get_device_capability())) < program.get("capability", 0):
        sys.exit(SKIPPED)
    if "architecture" in program:
        save_model(program["architecture"], program["model"])
    sys.path.insert(0, str(folder))
    sys.argv = [program["script"]]
    runpy.run_path(str(folder / program["script"]), run_name="__main__")
    assert torch.cuda.max_memory_allocated() or program["name"].endswith("-cpu"), "The program has not used the GPU."


def run_chain(chain: list[dict[str, Any]]) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        output = Path(scratch, "output")
        output.mkdir()
        for program in chain:
            folder, start = shutil.copytree(program["folder"], Path(scratch, program["name"])), time.monotonic()
            process = Fork(target=run_program, args=(program, folder, output))
            process.start()
            process.join()
            seconds = f"{time.monotonic() - start:.0f} s"
            if process.exitcode == SKIPPED:
                print(f"check {program['name']}: skipped below capability {program['capability']}", flush=True)
                return
            if process.exitcode:
                lines = (folder / "log").read_text(errors="replace").splitlines()[-SHOWN_LINES:]
                lines += [f"check {program['name']}: failed with {process.exitcode} after {seconds}"]
                sys.exit("\n".join(lines))
            print(f"check {program['name']}: passed in {seconds}", flush=True)


def main() -> None:
    import_libraries()
    versions = (f"{name} {sys.modules[name].__version__}" for name in ("torch", "transformers", "peft"))
    print(*versions, sep=", ", flush=True)
    chains = [Fork(target=run_chain, args=(chain,)) for chain in json.loads(Path(sys.argv[1]).read_text())]
    for chain in chains:
        while len(running := multiprocessing.active_children()) >= CHAINS_AT_ONCE:
            wait([one.sentinel for one in running])
        chain.start()
    for chain in chains:
        chain.join()
    sys.exit(any(chain.exitcode for chain in chains))


if __name__ == "__main__":
    main()
