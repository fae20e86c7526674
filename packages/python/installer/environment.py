"""The Python environment that the installer builds.

It lives in a single folder, so it can be cached and does not require root privileges.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import site
import sys
from collections.abc import Container, Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, field
from functools import lru_cache
from importlib.metadata import Distribution, distributions
from pathlib import Path

from origins import is_compiled, origin_of
from process import log_line, run
from requirements import normalize_name, requirement_name
from task import INSTALLER_DIR, was_made_by_setup

ENVIRONMENT_DIR = INSTALLER_DIR / "env"
DOWNLOADS_DIR = INSTALLER_DIR / "downloads"
# This file makes the installed packages visible to programs that start the image's Python directly.
USER_SITE_HOOK = Path(site.getusersitepackages(), "dekuper-environment.pth")
IMAGE_PYTHON = f"python3.{sys.version_info[1]}"
# torch is compiled against NumPy and these libraries, whether or not its metadata says so.
TORCH_FAMILY = re.compile(r"torch(vision|audio)?|numpy|(pytorch-)?triton|nvidia-.*")


def distributions_in(folders: list[str]) -> dict[str, Distribution]:
    found: dict[str, Distribution] = {}
    for distribution in distributions(path=folders):
        # An incomplete removal leaves a folder without metadata, for which Python 3.15 raises this error.
        with suppress(FileNotFoundError):
            for name in distribution.metadata.get_all("Name") or []:
                found.setdefault(normalize_name(name), distribution)
    return found


@lru_cache(maxsize=None)
def image_packages() -> dict[str, Distribution]:
    """Returns the Python packages that are preinstalled in the container image, by normalized name."""
    return distributions_in(image_site_packages())


@lru_cache(maxsize=None)
def irreplaceable_image_packages() -> set[str]:
    """Returns the image's packages that a fresh resolution leaves alone, as long as they meet the requirements.

    These are torch, what it pins and what is compiled against it; custom builds, which no index has; and whatever
    earlier lines of the setup have installed.
    """
    torch = image_packages().get("torch")
    names = {requirement_name(line) for line in (torch and torch.requires) or [] if "==" in line.partition(";")[0]}
    for folder in map(Path, image_site_packages()):
        names |= {normalize_name(one.name.split("-")[0]) for one in folder.glob("*-info") if was_made_by_setup(one)}
    for name, package in image_packages().items():
        needs_torch = any(requirement_name(line) == "torch" and "extra" not in line for line in package.requires or [])
        is_custom = "+" in package.version or origin_of(package)
        if TORCH_FAMILY.fullmatch(name) or is_custom or (needs_torch and is_compiled(package)):
            names.add(name)
    return names


def image_site_packages() -> list[str]:
    return [folder for folder in sys.path if folder.endswith("-packages") and not folder.startswith(str(INSTALLER_DIR))]


def remove_user_site_hook() -> None:
    with suppress(OSError):
        USER_SITE_HOOK.unlink()


@dataclass
class Environment:
    prefix: str = str(ENVIRONMENT_DIR / "python")
    # Whether the packages preinstalled in the container image can be imported from this environment.
    shares_image: bool = False
    # This is False if an optional step failed that might succeed on retry. The environment is then rebuilt
    # next time instead of being restored from the cache.
    is_complete: bool = True
    variables: dict[str, str] = field(default_factory=dict)
    python_path: list[str] = field(default_factory=list)
    # The project's `.venv` folder, where uv and Poetry expect the environment. It is filled with symlinks.
    alias: str | None = None
    # The messages that tell the user how the installation deviates from the project's requirements.
    notes: list[str] = field(default_factory=list)
    # The constraint on torch under which the recipe has succeeded.
    torch_constraint: str = ""
    # The packages whose exact version or commit comes from a lock file.
    locked: list[str] = field(default_factory=list)
    # The packages that Poetry has built from source, which their metadata does not tell.
    built: list[str] = field(default_factory=list)

    @property
    def python(self) -> Path:
        return Path(self.prefix, "bin", "python")

    @property
    def site_packages(self) -> Path:
        return next(Path(self.prefix).glob("lib/python*/site-packages")).resolve()

    def installed_packages(self) -> dict[str, Distribution]:
        return distributions_in([str(self.site_packages)])

    def visible_packages(self) -> dict[str, Distribution]:
        return {**(image_packages() if self.shares_image else {}), **self.installed_packages()}

    def has_package(self, name: str) -> bool:
        return name in self.visible_packages()

    def uninstall(self, names: set[str]) -> None:
        site_packages = self.site_packages
        for package in [package for name, package in self.installed_packages().items() if name in names]:
            for path in [Path(os.path.normpath(file.locate())) for file in package.files or []]:
                if ENVIRONMENT_DIR in path.parents:
                    shutil.rmtree(path.with_name("__pycache__"), ignore_errors=True)
                    with suppress(OSError):
                        path.unlink()
                        os.removedirs(path.parent)
        # An environment without any package has just lost this folder too.
        site_packages.mkdir(parents=True, exist_ok=True)

    def add_note(self, line: str) -> None:
        """Prints a message for the user, and saves it to be repeated when this environment is restored."""
        if line not in self.notes:
            self.notes.append(line)
            log_line(line)

    def create(self, shares_image: bool, python: str | Path = sys.executable) -> None:
        flags = ["--clear", "--without-pip"]
        if shares_image:
            flags.append("--system-site-packages")
        run(python, "-m", "venv", *flags, self.prefix)
        self.shares_image = shares_image
        if shares_image and sys.prefix != sys.base_prefix:
            self.inherit_image_packages()

    def inherit_image_packages(self) -> None:
        lines = [f"import site; site.addsitedir({folder!r})\n" for folder in image_site_packages()]
        # Add the image's standard library folder too, because it may contain a `sitecustomize` module.
        lines.append(f"{Path(os.__file__).parent}\n")
        (self.site_packages / "~image.pth").write_text("".join(lines))
        self.shares_image = True

    @contextmanager
    def hide_image_packages(self) -> Iterator[None]:
        """Temporarily makes the image's packages invisible, because pip keeps every package that it can import."""
        files = filter(Path.exists, [Path(self.prefix, "pyvenv.cfg"), self.site_packages / "~image.pth"])
        texts = {file: file.read_text() for file in files}
        try:
            for file, text in texts.items():
                file.write_text("" if file.suffix == ".pth" else text.replace("packages = true", "packages = false"))
            yield
        finally:
            for file, text in texts.items():
                file.write_text(text)

    @contextmanager
    def stub_image_packages(self, names: Container[str]) -> Iterator[None]:
        """Temporarily makes these packages of the container image appear to be installed in this environment.

        uv inspects only the environment's own site-packages, and would otherwise download torch again. Each
        stub consists of a package's metadata without its files.
        """
        installed = self.installed_packages()
        inherited = image_packages() if self.shares_image else {}
        stubs = {}
        for name, package in inherited.items():
            if name in installed or name not in names:
                continue
            lines = [f"Provides-Extra: {extra}" for extra in package.metadata.get_all("Provides-Extra") or []]
            lines += [f"Requires-Dist: {line}" for line in package.requires or []]
            entry_points = package.read_text("entry_points.txt") or ""
            stubs[name, package.version] = {"METADATA": "\n".join(lines), "entry_points.txt": entry_points}
        with self.stub_packages(stubs):
            yield

    @contextmanager
    def stub_packages(self, packages: dict[tuple[str, str], dict[str, str]]) -> Iterator[None]:
        """Temporarily makes packages appear to be installed. Each name and version has further metadata files."""
        stubs = []
        for (name, version), given in packages.items():
            stub = self.site_packages / f"{name.replace('-', '_')}-{version}.dist-info"
            metadata = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n{given.get('METADATA', '')}\n"
            files = {**given, "METADATA": metadata, "STUB": ""}
            files["RECORD"] = "".join(f"{stub.name}/{file},,\n" for file in [*files, "RECORD"])
            stub.mkdir()
            stubs.append(stub)
            for file, text in files.items():
                (stub / file).write_text(text, "utf-8")
        try:
            yield
        finally:
            for stub in stubs:
                if (stub / "STUB").exists():
                    shutil.rmtree(stub)

    def wrap_image_programs(self) -> None:
        """Recreates the image's console scripts, such as torchrun, to use this environment's Python."""
        if not self.shares_image:
            return
        entries = [entry for package in image_packages().values() for entry in package.entry_points]
        for entry in entries:
            program = Path(self.prefix, "bin", entry.name)
            if entry.group == "console_scripts" and not program.exists():
                module, _, function = map(str.strip, entry.value.partition("[")[0].partition(":"))
                code = f"import sys\nfrom {module} import {function.partition('.')[0]}\n"
                program.write_text(f"#!{self.python}\n{code}if __name__ == '__main__':\n    sys.exit({function}())\n")
                program.chmod(0o755)

    def store(self) -> None:
        (ENVIRONMENT_DIR / "environment.json").write_text(json.dumps(asdict(self)))

    @staticmethod
    def load() -> Environment:
        return Environment(**json.loads((ENVIRONMENT_DIR / "environment.json").read_text()))

    def activate(self, script: Path) -> None:
        """Writes the shell script that activates this environment for the task's command.

        It also exposes the packages to programs that bypass PATH and run `.venv/bin/python` or the image's
        Python.
        """
        tools = "".join(f":{folder}" for folder in sorted(ENVIRONMENT_DIR.glob("tools/*/bin")))
        lines = [f"{name}={shlex.quote(value)}" for name, value in self.variables.items()]
        lines.append(f'PATH="{self.prefix}/bin:$HOME/.local/bin:$PATH{tools}"')
        if self.python_path:
            lines.append(f'PYTHONPATH={shlex.quote(":".join(self.python_path))}"${{PYTHONPATH:+:$PYTHONPATH}}"')
        script.write_text("".join(f"export {line}\n" for line in lines))
        if self.alias:
            shutil.rmtree(self.alias, ignore_errors=True)
            os.mkdir(self.alias)
            for entry in Path(self.prefix).iterdir():
                Path(self.alias, entry.name).symlink_to(entry)
        if self.shares_image and site.ENABLE_USER_SITE:
            with suppress(OSError):
                USER_SITE_HOOK.parent.mkdir(parents=True, exist_ok=True)
                addition = f"site.addsitedir({str(self.site_packages)!r})"
                USER_SITE_HOOK.write_text(f"import site, sys; sys.prefix == {sys.prefix!r} and {addition}\n")
