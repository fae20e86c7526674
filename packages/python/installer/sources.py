"""Tracks the project files that an environment was built from, to detect when a cached environment is stale."""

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

# Files beyond these limits are compared by size and modification time, because hashing a dataset is too slow.
MAX_HASHED_BYTES = 2**22
MAX_HASHED_FILES = 5000
# Files with these suffixes are not compiler inputs, so editing them does not require rebuilding an extension.
UNCOMPILED_SUFFIXES = (".py", ".ipynb", ".sh", ".yaml", ".yml", ".md")
# Matches the files that an editable install creates. Any other installed file is a copy of project code.
EDITABLE_INSTALL_FILE = re.compile(r"\.dist-info/|\.pth$|\.pyc$|^_+editable")
PACKAGE_METADATA_GLOBS = ("pyproject.toml", "setup.py", "setup.cfg", "*requirements*.txt", "requirements/*")
BUILD_LEFTOVER_GLOBS = ("build", ".eggs", "*.egg-info", "*/*.egg-info")


def local_source_folder(package: Distribution) -> Path | None:
    origin = json.loads(package.read_text("direct_url.json") or "{}")
    return Path(unquote(origin["url"][len("file://") :])).resolve() if "dir_info" in origin else None


def walk_files(folder: Path) -> Iterator[Path]:
    for parent, folders, files in os.walk(folder):
        folders[:] = [name for name in folders if not name.startswith(".") and name != "__pycache__"]
        yield from (Path(parent, name) for name in files)


def glob_all(folder: Path, patterns: Iterable[str]) -> set[Path]:
    return {path for pattern in patterns for path in folder.glob(pattern)}


def hash_files(files: Iterable[Path], *extra_inputs: object) -> str:
    digest = hashlib.sha256(repr(extra_inputs).encode())
    for count, path in enumerate(sorted(filter(Path.is_file, files))):
        info = path.stat()
        is_small = info.st_size <= MAX_HASHED_BYTES and count < MAX_HASHED_FILES
        digest.update(repr((str(path), info.st_size, is_small or int(info.st_mtime))).encode())
        if is_small:
            digest.update(path.read_bytes())
    return digest.hexdigest()[:24]


def fingerprint_sources(folder: Path, kind: str, build_outputs: list[str]) -> str:
    """Hashes the files whose modification would require reinstalling the local package in `folder`.

    Which files these are depends on the `kind` of installation:

    - `linked` is a pure editable install, so only the package's metadata matters.
    - `built` is an editable install with generated files, so possible compiler inputs matter too.
    - `copied` is a regular install, so every file matters.
    """
    files = glob_all(folder, PACKAGE_METADATA_GLOBS)
    if kind != "linked":
        files |= {path for path in walk_files(folder) if kind == "copied" or path.suffix not in UNCOMPILED_SUFFIXES}
    packages = sorted(map(str, glob_all(folder, ("*/__init__.py", "src/*/__init__.py"))))
    return hash_files(files - {Path(product).resolve() for product in build_outputs}, packages)


class BuildTracker:
    """Tracks the files that package builds create in the project's folders."""

    def __init__(self, folders: list[str]) -> None:
        self.folders = {Path(folder).resolve() for folder in folders}
        self.preexisting_leftovers = self.find_build_leftovers()
        self.started_at = time.time()

    def find_build_leftovers(self) -> set[Path]:
        return {path for folder in self.folders for path in glob_all(folder, BUILD_LEFTOVER_GLOBS)}

    def remove_build_leftovers(self) -> None:
        """Deletes the temporary folders of builds, so that they do not end up in the task's result."""
        for path in self.find_build_leftovers() - self.preexisting_leftovers:
            shutil.rmtree(path, ignore_errors=True)

    def create_manifest(self, environment: Environment) -> dict:
        """Returns the cache manifest, with each local package's fingerprint and generated files."""
        kinds = dict.fromkeys(self.folders, "built" if environment.python_path else "linked")
        build_outputs: list[str] = []
        for package in environment.installed_packages().values():
            folder = local_source_folder(package)
            if folder and Path.cwd() in (folder, *folder.parents):
                generated = [
                    os.path.relpath(path) for path in walk_files(folder) if path.lstat().st_ctime > self.started_at
                ]
                programs = {entry.name for entry in package.entry_points}
                is_copy = any(
                    not EDITABLE_INSTALL_FILE.search(str(file)) and file.name not in programs
                    for file in package.files or []
                )
                if is_copy:
                    kinds[folder] = "copied"
                elif generated:
                    kinds[folder] = "built"
                else:
                    kinds[folder] = "linked"
                build_outputs += generated
        sources = [
            [str(folder), kind, fingerprint_sources(folder, kind, build_outputs)] for folder, kind in kinds.items()
        ]
        return {"sources": sources, "products": sorted(set(build_outputs))}


def are_sources_unchanged(manifest: dict) -> bool:
    build_outputs = manifest["products"]
    return all(
        fingerprint_sources(Path(folder), kind, build_outputs) == digest for folder, kind, digest in manifest["sources"]
    )
