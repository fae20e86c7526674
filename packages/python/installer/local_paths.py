"""Finds the uploaded copy of a path that a package file names.

A path outside the project is uploaded into a folder named after the number of levels that it climbs, so
`../labkit` becomes `.dekuper-packages/1/labkit`. The SDK's local-paths.ts applies the same rules.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import unquote

from task import ROOT

OUTSIDE_FOLDER = ".dekuper-packages"
ARCHIVE = r"\.(whl|tar\.gz|zip)"
URL_PATTERN = re.compile(r"(?:https?|ssh|git)://|git@|git\+file:")
# The paths that only the user's machine can resolve, such as absolute ones, and their places in the upload.
moved_paths: dict[str, str] = {}


@dataclass
class LocalRequirement:
    name: str
    path: str
    # The extras with their brackets, such as `[train]`.
    extras: str = ""
    is_editable: bool = False
    # The marker and the options that follow the path.
    suffix: str = ""

    def line_for(self, path: Path) -> str:
        if self.is_editable and path.is_dir():
            return f"-e {path.as_uri()}{self.extras}{self.suffix}"
        if self.name:
            return f"{self.name}{self.extras} @ {path.as_uri()}{self.suffix}"
        return f"{path}{self.extras}{self.suffix}"


def path_in(target: str) -> str:
    """Converts a path or a `file:` URL to a path. PDM, uv and Hatch have placeholders for the project's folder."""
    target = re.sub(r"^(file:/*)?(\$\{(PROJECT_ROOT|PWD)\}|\{root:uri\})", "file:.", target.strip("\"'"))
    return unquote(re.sub(r"^file:(//(localhost)?(/(?=\$))?)?", "", target)) if target.startswith("file:") else target


def parse_local_requirement(line: str) -> LocalRequirement | None:
    """Parses a requirement that names a folder or an archive. Returns None for any other line."""
    pattern = r"(-e[\s=]*|--editable[\s=]*)?(?:([\w.-]+)\s*(\[[^\]]*\])?\s*@\s*)?(.+?)(\s*;.*|\s+-(?:-\w|C).*)?"
    match = re.fullmatch(pattern, line)
    if not match or URL_PATTERN.search(line):
        return None
    editable, name, extras, target, suffix = match.groups("")
    target = target.strip("\"'")
    if brackets := re.search(r"\[[^\]]*\]$", target):
        target, extras = target[: brackets.start()], brackets[0]
    target, _, fragment = target.partition("#")
    path = path_in(target)
    is_path = editable or name or path != target or re.search(rf"^([.~/]|[a-zA-Z]:\\|[\w.-]+/)|{ARCHIVE}$", path)
    # A variable may just as well hold a URL.
    if not is_path or (path == target and "${" in path and not editable and path[0] not in "./"):
        return None
    settings = dict(re.findall(r"(\w+)=([^&]*)", fragment))
    if "subdirectory" in settings and not re.search(f"{ARCHIVE}$", path):
        path += f"/{settings['subdirectory']}"
    suffix = suffix and f" {suffix.strip()}"
    return LocalRequirement(name or settings.get("egg", ""), path, extras, bool(editable), suffix)


def locate(folder: Path, path: str) -> Path | None:
    """Returns the file or folder that `path` means to a package file in `folder`, or None if the pod lacks it."""
    place = os.path.relpath(folder.resolve(), ROOT)
    home = re.sub(rf"^{OUTSIDE_FOLDER}/(\d+)", lambda levels: "../" * int(levels[1]), place)
    named = path if re.match(r"[/~$]|[a-zA-Z]:", path) else os.path.normpath(os.path.join(home, path))
    uploaded = re.sub(r"^(\.\.(/|$))+", lambda climb: f"{OUTSIDE_FOLDER}/{climb[0].count('..')}/", named)
    candidates = ROOT / moved_paths.get(named, uploaded), folder / os.path.expandvars(path)
    return next((candidate.resolve() for candidate in candidates if os.path.exists(candidate)), None)


def is_uploaded(path: Path) -> bool:
    return ROOT in (path, *path.parents)


def is_package(path: Path) -> bool:
    return path.is_file() or any((path / name).exists() for name in ("pyproject.toml", "setup.py"))


def relocate_in_toml(text: str, folder: Path) -> str:
    def relocate(match: re.Match[str]) -> str:
        key, value = match[1] or "", match[3]
        local = LocalRequirement("", value) if key else parse_local_requirement(value)
        found = local and (key or local.name) and locate(folder, local.path)
        if not local or not found or found == (folder / local.path).resolve():
            return match[0]
        return key + json.dumps(os.path.relpath(found, folder) if key else local.line_for(found), ensure_ascii=False)

    return re.sub(r"""(\b(?:path|editable|directory|virtual|url) *= *)?(["'])(.*?)\2""", relocate, text)


@contextmanager
def relocated_package_files(folders: Iterable[str]) -> Iterator[None]:
    """Temporarily points the path sources of uv and Poetry at the uploaded copies, since no option can do that.

    Afterwards, these files are as the user uploaded them, even if a tool has updated its lock file.
    """
    paths = {
        Path(folder, name).resolve() for folder in folders for name in ("pyproject.toml", "uv.lock", "poetry.lock")
    }
    originals = {path: (path.read_bytes(), path.stat()) for path in paths if path.is_file()}
    try:
        for path, (content, _) in originals.items():
            relocated = os.fsencode(relocate_in_toml(os.fsdecode(content), path.parent))
            if relocated != content:
                path.write_bytes(relocated)
        yield
    finally:
        for path, (content, info) in originals.items():
            if path.read_bytes() != content:
                path.write_bytes(content)
                os.utime(path, ns=(info.st_atime_ns, info.st_mtime_ns))
