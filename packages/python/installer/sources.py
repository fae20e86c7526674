"""Finds out what an environment has taken from the project's folders, so that a cached one is never stale."""

from __future__ import annotations

import hashlib
import json
import os
import re
import shutil
import time
from collections.abc import Iterable, Iterator
from importlib.metadata import Distribution
from pathlib import Path
from urllib.parse import unquote

from environment import Environment

# Larger files, and those of a dataset, count by size and date.
MAX_HASHED_BYTES, MAX_HASHED_FILES = 2**22, 5000
# No compiler reads these.
INTERPRETED = (".py", ".ipynb", ".sh", ".yaml", ".yml", ".md")
# What an editable install puts into the environment without copying any of the project.
POINTER = re.compile(r"\.dist-info/|\.pth$|\.pyc$|^_+editable")
PACKAGE_FILES = ("pyproject.toml", "setup.py", "setup.cfg", "*requirements*.txt", "requirements/*")
SCRATCH = ("build", ".eggs", "*.egg-info", "*/*.egg-info")


def local_folder(package: Distribution) -> Path | None:
    origin = json.loads(package.read_text("direct_url.json") or "{}")
    return Path(unquote(origin["url"][len("file://") :])).resolve() if "dir_info" in origin else None


def files_in(folder: Path) -> Iterator[Path]:
    for parent, folders, files in os.walk(folder):
        folders[:] = [name for name in folders if not name.startswith(".") and name != "__pycache__"]
        yield from (Path(parent, name) for name in files)


def matching(folder: Path, patterns: Iterable[str]) -> set[Path]:
    return {path for pattern in patterns for path in folder.glob(pattern)}


def digest_of(files: Iterable[Path], *facts: object) -> str:
    digest = hashlib.sha256(repr(facts).encode())
    for count, path in enumerate(sorted(filter(Path.is_file, files))):
        info = path.stat()
        is_small = info.st_size <= MAX_HASHED_BYTES and count < MAX_HASHED_FILES
        digest.update(repr((str(path), info.st_size, is_small or int(info.st_mtime))).encode())
        digest.update(path.read_bytes() if is_small else b"")
    return digest.hexdigest()[:24]


def fingerprint(folder: Path, kind: str, products: list[str]) -> str:
    """Covers what a package of this kind depends on. Python reads the code of a `linked` or `built` one in place."""
    files = matching(folder, PACKAGE_FILES)
    if kind != "linked":
        files |= {path for path in files_in(folder) if kind == "copied" or path.suffix not in INTERPRETED}
    packages = sorted(map(str, matching(folder, ("*/__init__.py", "src/*/__init__.py"))))
    return digest_of(files - {Path(product).resolve() for product in products}, packages)


class Builds:
    """Observes what builds write into the project."""

    def __init__(self, folders: list[str]) -> None:
        self.folders = {Path(folder).resolve() for folder in folders}
        self.users_own, self.began = self.scratch(), time.time()

    def scratch(self) -> set[Path]:
        return {path for folder in self.folders for path in matching(folder, SCRATCH)}

    def remove_scratch(self) -> None:
        """It would come back with the result."""
        for path in self.scratch() - self.users_own:
            shutil.rmtree(path, ignore_errors=True)

    def describe(self, environment: Environment) -> dict:
        kinds = dict.fromkeys(self.folders, "built" if environment.python_path else "linked")
        products: list[str] = []
        for package in environment.installed().values():
            folder = local_folder(package)
            if folder and Path.cwd() in (folder, *folder.parents):
                made = [os.path.relpath(path) for path in files_in(folder) if path.lstat().st_ctime > self.began]
                programs = {entry.name for entry in package.entry_points}
                is_copy = any(not POINTER.search(str(one)) and one.name not in programs for one in package.files or [])
                kinds[folder] = "copied" if is_copy else "built" if made else "linked"
                products += made
        sources = [[str(folder), kind, fingerprint(folder, kind, products)] for folder, kind in kinds.items()]
        return {"sources": sources, "products": sorted(set(products))}


def is_current(manifest: dict) -> bool:
    products = manifest["products"]
    return all(fingerprint(Path(folder), kind, products) == digest for folder, kind, digest in manifest["sources"])
