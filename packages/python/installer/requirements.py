"""Parses requirements files, and repairs entries that work only on the machine that generated them.

The repairs happen in memory, so the user's files are never modified.
"""

from __future__ import annotations

import os
import re
import sys
from dataclasses import dataclass, field
from pathlib import Path

from process import read_text

# A file with at least this many requirements, all pinned, is assumed to come from a tool like `pip freeze`.
MIN_LINES_OF_EXPORT = 10
URL_PATTERN = re.compile(r"(?:https?|ssh|git)://|git@|git\+file:|\$\{")


def normalize_name(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()


def requirement_name(line: str) -> str:
    match = re.match(r"([a-zA-Z0-9][\w.-]*)\s*(?:[\[(<>=!~;@]|--|$)", line) or re.search(r"#egg=([\w.-]+)", line)
    return normalize_name(match[1]) if match else ""


def requirement_extras(line: str) -> list[str]:
    match = re.search(r"\[(.*?)\]", line.partition(";")[0])
    return re.findall(r"[\w.-]+", match[1]) if match else []


def requirement_path(line: str) -> str | None:
    target = re.sub(r"^(-e|--editable)[\s=]*", "", line)
    is_path = re.search(r"^([.~/]|file:|[a-zA-Z]:\\|[\w.-]+/)|^[^@]*\.(whl|tar\.gz|zip)$", target)
    if URL_PATTERN.search(target) or not (is_path or target != line):
        return None
    return re.sub(r"^file:(//)?|\[.*|\s*;.*|#egg=.*", "", target)


@dataclass
class Requirements:
    """The input for one run of pip or uv. Paths in `lines` are relative to `folder`."""

    lines: list[str] = field(default_factory=list)
    folder: Path = Path()
    options: list[str] = field(default_factory=list)
    constraints: list[str] = field(default_factory=list)
    # The entries that cannot be installed in a pod, which are reported to the user.
    skipped: list[str] = field(default_factory=list)
    # The requirements files that were read and the local wheels that they refer to, for use in the cache key.
    files: list[Path] = field(default_factory=list)
    # Whether a tool such as `pip freeze` generated the list, in which case unavailable packages may be
    # skipped.
    is_export: bool = False

    def add_file(self, path: Path, is_constraint: bool = False) -> None:
        if path.resolve() in self.files:
            return
        self.files.append(path.resolve())
        text = re.sub(r"[\xa0\u200b]|\x1b\[[0-9;]*m", "", read_text(path))
        lines = re.sub(r"(^|\s)#.*", "", text).replace("\\\n", " ").split("\n")
        for line in filter(None, map(str.strip, lines)):
            self.add_line(line, path.parent, is_constraint)
        if len(self.lines) >= MIN_LINES_OF_EXPORT and all(re.search("==|@", line) for line in self.lines):
            self.is_export = True

    def add_line(self, line: str, containing_folder: Path, is_constraint: bool = False) -> None:
        option = re.match(r"(-[rcf]|--requirement|--constraint|--find-links)[\s=]*(?:file:)?(.+)", line)
        if option and not URL_PATTERN.search(line):
            kind = option[1].lstrip("-")[0]
            argument = option[2].strip("\"'")
            path = next(
                (folder / argument for folder in (containing_folder, self.folder) if (folder / argument).exists()), None
            )
            if path is None:
                self.skipped.append(argument)
            elif kind == "f":
                self.options.append(f"-f {path.resolve().as_uri()}")
                self.files += sorted(path.glob("*-*.*")) if path.is_dir() else [path]
            else:
                self.add_file(path, is_constraint or kind == "c")
        elif re.match(r"-(?![er]|-editable|-requirement)", line):
            self.options.append(line)
        elif (repaired := self.repair_line(line)) is None:
            self.skipped.append(line[:60])
        elif is_constraint:
            self.constraints.append(repaired)
        else:
            self.lines.append(repaired)

    def repair_line(self, line: str) -> str | None:
        """Returns a requirement in a form that can be installed in a pod, or None if it must be skipped.

        `name @ file:///...` with a path from another machine becomes just the name. A local path is accepted
        only if it was uploaded with the project. conda's `name=1.0` and `pip list`'s `name 1.0` become
        `name==1.0`.
        """
        file_url = re.match(r"([\w.-]+(?:\[.*\])?)\s*@\s*file://(/\S*)", line)
        if file_url and not os.path.exists(file_url[2]):
            self.is_export = True
            return file_url[1]
        if (path := requirement_path(line)) is not None:
            if (self.folder / path).is_file():
                self.files.append(self.folder / path)
            is_in_project = (self.folder / path).exists() and not os.path.relpath(self.folder / path).startswith("..")
            return line if is_in_project else None
        line = re.sub(r"^([\w.-]+)(?: *= *| +)(\d[\w.+]*)$", r"\1==\2", line)
        # Skip standard library modules. A package of that name is an outdated backport or an unrelated
        # upload.
        if requirement_name(line) in {"python", *getattr(sys, "stdlib_module_names", ())} and ";" not in line:
            return None
        return line if requirement_name(line) or URL_PATTERN.search(line) else None


def read_groups(paths: list[str]) -> list[Requirements]:
    """Reads requirements files, and groups them by folder so that each group is resolved together.

    The groups are installed in order, so the pins of a later folder override those of an earlier one.
    """
    groups: dict[Path, Requirements] = {}
    for path in map(Path, paths):
        folder = path.parent.parent if path.parent.name == "requirements" else path.parent
        groups.setdefault(folder, Requirements(folder=folder)).add_file(path)
    return list(groups.values())
