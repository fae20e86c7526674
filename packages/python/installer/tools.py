"""Gets the programs that an image lacks. It needs only pip: PyTorch's images may have no conda, curl or bzip2."""

from __future__ import annotations

import ast
import os
import re
import shutil
import sys
from functools import lru_cache
from importlib import import_module, invalidate_caches
from pathlib import Path
from types import ModuleType
from urllib.parse import urlsplit

from environment import DOWNLOADS, ROOT
from process import Failure, run, succeeds

# Rattler's threads can crash Python's shutdown.
CONDA_INSTALL = """import asyncio, os, sys, rattler as r
found = asyncio.run(r.solve(["conda-forge"], sys.argv[2:], virtual_packages=r.VirtualPackage.detect()))
asyncio.run(r.install(found, sys.argv[1], show_progress=False))
os._exit(0)"""


def pip_target(requirement: str, folder: Path | None = None) -> Path:
    folder = folder or DOWNLOADS / re.sub(r"\W", "-", requirement)
    if not folder.exists():
        run(sys.executable, "-m", "pip", "install", "--no-compile", "--retries", "2", "--target", folder, requirement)
    return folder


def library(module: str, requirement: str) -> ModuleType:
    try:
        return import_module(module)
    except ImportError:
        sys.path.append(str(pip_target(requirement)))
        invalidate_caches()
        return import_module(module)


def conda_install(prefix: str | Path, *packages: str) -> None:
    shutil.rmtree(prefix, ignore_errors=True)
    env = {"PYTHONPATH": str(pip_target("py-rattler==0.30.0"))}
    run(sys.executable, "-c", CONDA_INSTALL, prefix, *packages, env=env)


def provide(program: str) -> None:
    """Puts a program on the PATH, also for the command."""
    if shutil.which(program):
        return
    folder = ROOT / "tools" / program
    if program == "uv":
        pip_target("uv", folder)  # A project may require a recent one.
    elif program == "poetry":
        provide("uv")
        env = {"UV_TOOL_DIR": str(folder / "lib"), "UV_TOOL_BIN_DIR": str(folder / "bin")}
        run("uv", "tool", "install", "--python", sys.executable, "poetry>=2,<3", env=env)
    else:
        conda_install(folder, "micromamba 2.*" if program == "micromamba" else program)
    os.environ["PATH"] += f":{folder}/bin"


@lru_cache(maxsize=None)
def find_uv(is_offline: bool) -> str | None:
    if shutil.which("uv") or is_offline:
        return shutil.which("uv")
    try:
        program = str(pip_target("uv==0.9.5") / "bin" / "uv")
    except Failure:
        return None
    return program if succeeds(program, "--version") else None


def pip_variables() -> dict[str, str]:
    """Makes pip follow the index that the task names for uv, and drop the pins of every package in NVIDIA's images."""
    variables = {}
    index = urlsplit(os.environ.get("UV_DEFAULT_INDEX", ""))
    if index.scheme.startswith("http") and not os.environ.get("PIP_INDEX_URL"):
        variables["PIP_INDEX_URL"] = index.geturl()
        variables["PIP_TRUSTED_HOST"] = index.netloc.rpartition("@")[2] if index.scheme == "http" else ""
    if os.environ.get("PIP_CONSTRAINT") == "/etc/pip/constraint.txt":
        variables["PIP_CONSTRAINT"] = ""
    return variables


@lru_cache(maxsize=None)
def pip_settings() -> dict[str, str]:
    """The settings of pip's files and variables, which uv does not read."""
    listed = run(sys.executable, "-m", "pip", "config", "list")
    return {
        name: ast.literal_eval(value)
        for section in ("global", "install", ":env:")
        for name, value in re.findall(rf"^{section}\.([\w-]+)=(.*)", listed, re.MULTILINE)
    }
