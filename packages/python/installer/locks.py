"""Installs exactly what uv.lock or poetry.lock has, with the project's own tool."""

from __future__ import annotations

import os
from argparse import Namespace
from pathlib import Path

import diagnosis
from installs import Installer
from process import Failure, run
from project import Project
from requirements import Requirements, name_of
from tools import provide


def sync(options: Namespace, installer: Installer, project: Project) -> None:
    environment = installer.environment
    environment.alias = str(Path(options.uv_sync or options.project, ".venv").resolve())
    env = {"VIRTUAL_ENV": environment.prefix, "UV_PROJECT_ENVIRONMENT": environment.prefix}
    if options.poetry:
        provide("poetry")
        extras = [f"--extras={extra}" for extra in options.extra]
        run("poetry", "install", "--no-interaction", "--no-root", *extras, cwd=project.folder, env=env)
        return
    provide("uv")
    lock = Path(options.uv_sync, "uv.lock")
    is_locked = lock.exists()
    command = ["uv", "sync", "--inexact", "--no-install-project", f"--python={environment.python}"]
    command += ["--frozen"] * is_locked + ["--no-dev"] * options.no_dev
    for flag, values in (("extra", options.extra), ("group", options.group), ("no-install-package", options.skip)):
        command += [f"--{flag}={value}" for value in values]
    try:
        run_uv_sync(command, installer, project, env)
    finally:
        if not is_locked and lock.exists():
            os.remove(lock)


def run_uv_sync(command: list[str], installer: Installer, project: Project, env: dict[str, str]) -> None:
    """A package whose build imports another is built again once the others are there."""
    tried = set()
    while True:
        try:
            run(*command, cwd=project.folder, env=env)
            return
        except Failure as failure:
            module, name = diagnosis.module_missing_in_build(failure), name_of(diagnosis.failed_build(failure))
            if not module or not name or (name, module) in tried:
                raise
            tried.add((name, module))
            if "--frozen" in command:
                run_uv_sync([*command, f"--no-install-package={name}"], installer, project, env)
            installer.provide_for_build(module, Requirements())
            command = [*command, f"--no-build-isolation-package={name}"]
