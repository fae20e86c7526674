"""Installs the exact versions from uv.lock or poetry.lock, using uv or Poetry respectively."""

from __future__ import annotations

import os
from argparse import Namespace
from pathlib import Path

import diagnosis
from installs import Installer
from process import CommandError, run
from project import Project
from requirements import Requirements, requirement_name
from tools import ensure_program


def install_from_lockfile(options: Namespace, installer: Installer, project: Project) -> None:
    environment = installer.environment
    environment.alias = str(Path(options.uv_sync or options.project, ".venv").resolve())
    env = {"VIRTUAL_ENV": environment.prefix, "UV_PROJECT_ENVIRONMENT": environment.prefix}
    if options.poetry:
        ensure_program("poetry")
        extras = [f"--extras={extra}" for extra in options.extra]
        run("poetry", "install", "--no-interaction", "--no-root", *extras, cwd=project.folder, env=env)
        return
    ensure_program("uv")
    lock = Path(options.uv_sync, "uv.lock")
    is_locked = lock.exists()
    command = ["uv", "sync", "--inexact", "--no-install-project", f"--python={environment.python}"]
    if is_locked:
        command.append("--frozen")
    if options.no_dev:
        command.append("--no-dev")
    for flag, values in (("extra", options.extra), ("group", options.group), ("no-install-package", options.skip)):
        command += [f"--{flag}={value}" for value in values]
    try:
        run_uv_sync(command, installer, project, env)
    finally:
        if not is_locked and lock.exists():
            os.remove(lock)


def run_uv_sync(command: list[str], installer: Installer, project: Project, env: dict[str, str]) -> None:
    """Runs `uv sync`, and retries if a package's build imports a module that it does not declare.

    Many CUDA extensions import torch in setup.py. Such a package is built again without build isolation,
    after the module has been installed. Each combination of package and module is retried only once.
    """
    tried = set()
    while True:
        try:
            run(*command, cwd=project.folder, env=env)
            return
        except CommandError as failure:
            module = diagnosis.module_missing_in_build(failure)
            name = requirement_name(diagnosis.failed_build_target(failure))
            if not module or not name or (name, module) in tried:
                raise
            tried.add((name, module))
            if "--frozen" in command:
                run_uv_sync([*command, f"--no-install-package={name}"], installer, project, env)
            installer.install_build_dependency(module, Requirements())
            command = [*command, f"--no-build-isolation-package={name}"]
