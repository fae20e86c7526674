"""Reads requirements files, and repairs what another machine has written. The user's files stay as they are."""

from __future__ import annotations

import os
import re
import sys
from dataclasses import dataclass, field
from pathlib import Path

from process import read_text

# A list with this many lines, all pinned, was written by a tool.
MIN_EXPORTED_LINES = 10
URL = re.compile(r"(?:https?|ssh|git)://|git@|git\+file:|\$\{")


def normalize(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()


def name_of(line: str) -> str:
    match = re.match(r"([a-zA-Z0-9][\w.-]*)\s*(?:[\[(<>=!~;@]|--|$)", line) or re.search(r"#egg=([\w.-]+)", line)
    return normalize(match[1]) if match else ""


def extras_of(line: str) -> list[str]:
    match = re.search(r"\[(.*?)\]", line.partition(";")[0])
    return re.findall(r"[\w.-]+", match[1]) if match else []


def path_of(line: str) -> str | None:
    target = re.sub(r"^(-e|--editable)[\s=]*", "", line)
    is_path = re.search(r"^([.~/]|file:|[a-zA-Z]:\\|[\w.-]+/)|^[^@]*\.(whl|tar\.gz|zip)$", target)
    if URL.search(target) or not (is_path or target != line):
        return None
    return re.sub(r"^file:(//)?|\[.*|\s*;.*|#egg=.*", "", target)


@dataclass
class Requirements:
    """What one call of the installer gets. Paths in `lines` count from `folder`."""

    lines: list[str] = field(default_factory=list)
    folder: Path = Path()
    options: list[str] = field(default_factory=list)
    constraints: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)
    # The files that were read, and the wheels that they name.
    files: list[Path] = field(default_factory=list)
    is_export: bool = False

    def add_file(self, path: Path, is_constraint: bool = False) -> None:
        if path.resolve() in self.files:
            return
        self.files.append(path.resolve())
        text = re.sub(r"[\xa0\u200b]|\x1b\[[0-9;]*m", "", read_text(path))
        lines = re.sub(r"(^|\s)#.*", "", text).replace("\\\n", " ").split("\n")
        for line in filter(None, map(str.strip, lines)):
            self.add_line(line, path.parent, is_constraint)
        self.is_export |= len(self.lines) >= MIN_EXPORTED_LINES and all(re.search("==|@", one) for one in self.lines)

    def add_line(self, line: str, beside: Path, is_constraint: bool = False) -> None:
        option = re.match(r"(-[rcf]|--requirement|--constraint|--find-links)[\s=]*(?:file:)?(.+)", line)
        if option and not URL.search(line):
            kind, typed = option[1].lstrip("-")[0], option[2].strip("\"'")
            path = next((one / typed for one in (beside, self.folder) if (one / typed).exists()), None)
            if path is None:
                self.skipped.append(typed)
            elif kind == "f":
                self.options.append(f"-f {path.resolve().as_uri()}")
                self.files += sorted(path.glob("*-*.*")) if path.is_dir() else [path]
            else:
                self.add_file(path, is_constraint or kind == "c")
        elif re.match(r"-(?![er]|-editable|-requirement)", line):
            self.options.append(line)
        elif (repaired := self.repair(line)) is None:
            self.skipped.append(line[:60])
        else:
            (self.constraints if is_constraint else self.lines).append(repaired)

    def repair(self, line: str) -> str | None:
        elsewhere = re.match(r"([\w.-]+(?:\[.*\])?)\s*@\s*file://(/\S*)", line)
        if elsewhere and not os.path.exists(elsewhere[2]):
            self.is_export = True
            return elsewhere[1]
        if (path := path_of(line)) is not None:
            if (self.folder / path).is_file():
                self.files.append(self.folder / path)
            is_here = (self.folder / path).exists() and not os.path.relpath(self.folder / path).startswith("..")
            return line if is_here else None
        line = re.sub(r"^([\w.-]+)(?: *= *| +)(\d[\w.+]*)$", r"\1==\2", line)
        # At the index, such a name is an outdated backport or a stranger's.
        if name_of(line) in {"python", *getattr(sys, "stdlib_module_names", ())} and ";" not in line:
            return None
        return line if name_of(line) or URL.search(line) else None


def read_groups(paths: list[str]) -> list[Requirements]:
    """The files of one folder are resolved together. A later folder's pins replace an earlier one's."""
    groups: dict[Path, Requirements] = {}
    for path in map(Path, paths):
        folder = path.parent.parent if path.parent.name == "requirements" else path.parent
        groups.setdefault(folder, Requirements(folder=folder)).add_file(path)
    return list(groups.values())
