"""Installs the exact versions from uv.lock or poetry.lock, using uv or Poetry respectively."""

from __future__ import annotations

import json
import os
import re
import tempfile
from argparse import Namespace
from pathlib import Path
from urllib.parse import unquote

import diagnosis
from image_torch import TORCH_LIBRARY, is_companion, package_of, without_torch_pins
from installs import Installer
from overrides import Overrides
from process import CommandError, read_text, run
from project import Project, parse_toml
from requirements import Requirements, normalize_name, requirement_extras, requirement_name
from tools import ensure_program


def install_from_lockfile(options: Namespace, installer: Installer, project: Project) -> None:
    environment = installer.environment
    environment.alias = str(Path(options.uv_sync or options.project, ".venv").resolve())
    env = {"VIRTUAL_ENV": environment.prefix, "UV_PROJECT_ENVIRONMENT": environment.prefix}
    if options.poetry:
        return install_with_poetry(options, installer, project, env)
    ensure_program("uv")
    lock = Path(options.uv_sync, "uv.lock")
    is_locked = lock.exists()
    command = ["uv", "sync", "--inexact", "--no-install-project", f"--python={environment.python}"]
    packages = parse_toml(read_text(lock)).get("package", []) if is_locked else []
    environment.locked = [package.get("name") for package in packages]
    # uv's own check would also discard a lock file that was made with the index or settings of the user's machine.
    if is_locked and (options.frozen or options.skip or all(is_locked_as_declared(lock, one) for one in packages)):
        command.append("--frozen")
    elif is_locked:
        environment.add_note("uv.lock may be behind pyproject.toml, so uv updates it for this run.")
    skipped = [*options.skip, *filter(None, (requirement_name(pair) for pair in options.source))]
    selection = [*(f"--extra={name}" for name in options.extra), *(f"--group={name}" for name in options.group)]
    if options.no_dev:
        selection.append("--no-dev")
    try:
        replaced = []
        if options.frees_torch:
            # Unless it is frozen, this first updates the lock file.
            export = ["uv", "export", "--no-hashes", *selection, *({"--frozen"} & set(command))]
            lines = run(*export, f"--python={environment.python}", cwd=project.folder, env=env).splitlines()
            replaced = [line for line in lines if is_companion(package_of(line))]
            packages = parse_toml(read_text(lock)).get("package", [])
        # The locked version of an overridden package may not even install.
        skipped += [*map(package_of, replaced), *Overrides(options).pins]
        command += [*selection, *(f"--no-install-package={name}" for name in skipped)]
        run_uv_sync(command, installer, project, env)
        install_unlocked_torch(installer, replaced, packages)
    finally:
        if not is_locked and lock.exists():
            os.remove(lock)


def install_unlocked_torch(installer: Installer, replaced: list[str], packages: list[dict]) -> None:
    """Installs any version of torch's packages that were left out of the lock file, which keeps the image's.

    Of its libraries, it adds only those that another package needs too, as JAX does.
    """
    installed = installer.environment.installed_packages()
    others = [one for one in packages if normalize_name(one["name"]) in installed and not is_companion(one["name"])]
    needs = repr([(one.get("dependencies"), one.get("optional-dependencies")) for one in others])
    libraries = [name for name in map(package_of, replaced) if TORCH_LIBRARY.fullmatch(name) and f"'{name}'" in needs]
    installer.install_packages(*without_torch_pins(replaced), *libraries)


def install_with_poetry(options: Namespace, installer: Installer, project: Project, env: dict[str, str]) -> None:
    ensure_program("poetry")
    packages = parse_toml(read_text(project.folder / "poetry.lock")).get("package", [])
    installer.environment.locked = [normalize_name(package["name"]) for package in packages]
    command = ["poetry", "install", "--no-interaction", "--no-root", *(f"--extras={extra}" for extra in options.extra)]
    overrides = Overrides(options)
    # Poetry would reuse a wheel that it has built under other conditions.
    with tempfile.TemporaryDirectory() as cache:
        env = {**env, "POETRY_CACHE_DIR": cache}

        def install() -> None:
            is_changed = overrides.frees_torch or overrides.pins
            planned = run(*command, "--dry-run", cwd=project.folder, env=env) if is_changed else ""
            stubs = stubs_for_overridden(planned, overrides)
            with installer.environment.stub_packages(stubs):
                run(*command, cwd=project.folder, env=env)
            install_unlocked_torch(installer, [name for name, _ in stubs if name not in overrides.pins], packages)

        try:
            install()
        except CommandError as failure:
            if "changed significantly" not in failure.unwrapped_output:
                raise
            # This keeps the locked versions wherever they still fit.
            run("poetry", "lock", "--no-interaction", cwd=project.folder, env=env)
            install()
        # The cache was empty, so it holds exactly the archives that Poetry has chosen.
        sdists = [normalize_name(file.name) for file in Path(cache).glob("artifacts/**/*.*") if file.suffix != ".whl"]
    environment = installer.environment
    for name in sorted(environment.installed_packages().keys() - set(environment.built)):
        if any(re.match(rf"{name}-v?\d", sdist) for sdist in sdists):
            environment.built.append(name)


def stubs_for_overridden(dry_run: str, overrides: Overrides) -> dict[tuple[str, str], dict[str, str]]:
    """Poetry cannot leave a package out, so this describes the overridden ones in its plan as if they were installed."""
    steps = re.findall(r"(?m)^ *- (?:Install|Updat|Downgrad)ing (\S+) \((?:.* -> )?(\S+)(?: (\S+))?\)$", dry_run)
    return {
        (name, version): {"direct_url.json": json.dumps({"url": url, "archive_info": {}})} if url else {}
        for name, version, path in steps
        if name in overrides.pins or (overrides.frees_torch and is_companion(name))
        for url in [Path(path).as_uri() if path.startswith("/") else path]
    }


def is_locked_as_declared(lock: Path, package: dict) -> bool:
    """Returns whether a package's entry in uv.lock has the requirements and sources of its pyproject.toml, if any."""
    source, metadata = package.get("source", {}), package.get("metadata", {})
    folder = source.get("editable") or source.get("virtual") or source.get("directory")
    if not folder or not (file := lock.parent / folder / "pyproject.toml").exists():
        return True
    pyproject = parse_toml(read_text(file))
    table, settings = pyproject.get("project", {}), pyproject.get("tool", {}).get("uv", {})
    if not table:
        return True
    lists = [table.get("dependencies", []), settings.get("dev-dependencies", [])]
    lists += [*table.get("optional-dependencies", {}).values(), *pyproject.get("dependency-groups", {}).values()]
    entries = sum(metadata.get("requires-dev", {}).values(), metadata.get("requires-dist", []))
    unversioned = {entry["name"] for entry in entries if entry.keys() & {"git", "url", "path", "editable", "directory"}}

    def summary(name: str, extras: list[str], versions: str) -> str:
        bounds = [] if name in unversioned else re.findall(r"[<>=!~]+[\w.*+]+", versions.replace(" ", ""))
        return repr((name, sorted(map(normalize_name, extras)), sorted(bounds)))

    lines = [line for group in lists for line in group if isinstance(line, str)]
    declared = {summary(requirement_name(line), requirement_extras(line), line.partition(";")[0]) for line in lines}
    locked = {summary(entry["name"], entry.get("extras", []), entry.get("specifier", "")) for entry in entries}
    # The parts of a URL or source, such as its repository and branch, all appear in the locked entry.
    origins = [(requirement_name(line), url) for line in lines for url in re.findall(r"://([^\s;#]+)", line)]
    for name, origin in settings.get("sources", {}).items():
        values = re.findall(r"'(?:git|url|path|rev|tag|branch)': '(.*?)'", repr(origin))
        origins += [(normalize_name(name), value) for value in values]
    texts = {name: unquote(repr([entry for entry in entries if entry["name"] == name])) for name, _ in origins}
    return declared == locked and all(
        texts[name] == "[]" or word in texts[name]
        for name, origin in origins
        for word in re.findall(r"[\w-][\w.-]*", unquote(origin))[-2:]
    )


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
