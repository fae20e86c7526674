"""Installs tools that the container image lacks, such as uv and micromamba.

It relies only on pip, because PyTorch's images may have no conda, curl or bzip2.
"""

from __future__ import annotations

import ast
import os
import re
import shutil
import sys
from functools import lru_cache
from importlib import import_module, invalidate_caches
from importlib.util import find_spec
from pathlib import Path
from types import ModuleType
from urllib.parse import urlsplit

from environment import DOWNLOADS_DIR, ENVIRONMENT_DIR
from process import CommandError, command_succeeds, run

# The script ends with `os._exit`, because Rattler's threads can crash Python during a normal shutdown.
CONDA_INSTALL_SCRIPT = """import asyncio, os, sys, rattler as r
print("fetching", *sys.argv[2:], "from conda-forge", flush=True)
try:
    found = asyncio.run(r.solve(["conda-forge"], sys.argv[2:], virtual_packages=r.VirtualPackage.detect()))
    asyncio.run(r.install(found, sys.argv[1], show_progress=False))
except Exception as error:
    print("error: conda-forge did not deliver", *sys.argv[2:], "-", error, flush=True)
    os._exit(1)
os._exit(0)"""


def pip_install_to_folder(requirement: str, folder: Path | None = None) -> Path:
    folder = folder or DOWNLOADS_DIR / re.sub(r"\W", "-", requirement)
    if not folder.exists():
        run(sys.executable, "-m", "pip", "install", "--no-compile", "--retries", "2", "--target", folder, requirement)
    return folder


def import_or_install(module: str, requirement: str) -> ModuleType:
    try:
        return import_module(module)
    except ImportError:
        sys.path.append(str(pip_install_to_folder(requirement)))
        invalidate_caches()
        return import_module(module)


def conda_install(prefix: str | Path, *packages: str) -> None:
    shutil.rmtree(prefix, ignore_errors=True)
    env = {"PYTHONPATH": str(pip_install_to_folder("py-rattler==0.30.2"))}
    run(sys.executable, "-c", CONDA_INSTALL_SCRIPT, prefix, *packages, env=env)


def ensure_program(program: str) -> None:
    """Installs a program unless it is already on PATH, and makes it available to the task's command too."""
    if shutil.which(program):
        return
    folder = ENVIRONMENT_DIR / "tools" / program
    if (folder / "bin" / program).exists():
        pass  # A restored environment has it.
    elif program == "uv":
        # Do not pin the version of uv, because a project may require a recent one.
        pip_install_to_folder("uv", folder)
    elif program == "poetry":
        ensure_program("uv")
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
        program = str(pip_install_to_folder("uv==0.14.1") / "bin" / "uv")
    except CommandError:
        return None
    return program if command_succeeds(program, "--version") else None


def pip_environment_overrides() -> dict[str, str]:
    """Returns the environment variables that adjust pip's configuration for this task.

    They point pip at the index that the task configures for uv, and disable the constraints file with which
    NVIDIA's images pin every package.
    """
    variables = {}
    index = urlsplit(os.environ.get("UV_DEFAULT_INDEX", ""))
    if index.scheme.startswith("http") and not os.environ.get("PIP_INDEX_URL"):
        variables["PIP_INDEX_URL"] = index.geturl()
        variables["PIP_TRUSTED_HOST"] = index.netloc.rpartition("@")[2] if index.scheme == "http" else ""
    constraints = os.environ.get("PIP_CONSTRAINT", "").split()
    if "/etc/pip/constraint.txt" in constraints:
        variables["PIP_CONSTRAINT"] = " ".join(path for path in constraints if path != "/etc/pip/constraint.txt")
    return variables


@lru_cache(maxsize=None)
def pip_settings() -> dict[str, str]:
    """Returns pip's effective settings, from both its configuration files and environment variables."""
    # An earlier line of the setup may have activated an environment of uv, which has no pip.
    listed = run(sys.executable, "-m", "pip", "config", "list") if find_spec("pip") else ""
    return {
        name: ast.literal_eval(value)
        for section in ("global", "install", ":env:")
        for name, value in re.findall(rf"^{section}\.([\w-]+)=(.*)", listed, re.MULTILINE)
    }
