"""Parses requirements files, and repairs entries that work only on the machine that generated them.

The repairs happen in memory, so the user's files are never modified.
"""

from __future__ import annotations

import re
import sys
from dataclasses import dataclass, field
from pathlib import Path

from local_paths import URL_PATTERN, LocalRequirement, is_package, is_uploaded, locate, parse_local_requirement, path_in
from process import read_text

# A file with at least this many requirements, all pinned, is assumed to come from a tool like `pip freeze`.
MIN_LINES_OF_EXPORT = 10
# `pip freeze` names the folder in which conda, Poetry or Apple built or stored a published package.
PUBLISHED_BUILD_PATH = re.compile(
    r"^/(.*/)?(work$|[^/]*_\d{10,}/|(croot|conda-bld|feedstock_root|pypoetry|AppleInternal)/)"
)


def normalize_name(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()


def requirement_name(line: str) -> str:
    match = re.match(r"([a-zA-Z0-9][\w.-]*)\s*(?:[\[(<>=!~;@]|--|$)", line) or re.search(r"#egg=([\w.-]+)", line)
    return normalize_name(match[1]) if match else ""


def requirement_extras(line: str) -> list[str]:
    match = re.search(r"\[(.*?)\]", line.partition(";")[0])
    return re.findall(r"[\w.-]+", match[1]) if match else []


def requirement_path(line: str) -> str | None:
    local = parse_local_requirement(line)
    return local.path if local else None


@dataclass
class Requirements:
    """The input for one run of pip or uv. Paths in `lines` are relative to `folder`."""

    lines: list[str] = field(default_factory=list)
    folder: Path = Path()
    options: list[str] = field(default_factory=list)
    constraints: list[str] = field(default_factory=list)
    # Versions that uv uses whatever any package asks for. pip has no such option.
    overrides: list[str] = field(default_factory=list)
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
        text = re.sub(r"[\xa0\u200b\ufeff]|\x1b\[[0-9;]*m", "", read_text(path))
        lines = re.sub(r"(^|\s)#.*", "", text).replace("\\\n", " ").split("\n")
        for line in filter(None, map(str.strip, lines)):
            self.add_line(line, path.parent, is_constraint)
        if len(self.lines) >= MIN_LINES_OF_EXPORT and all(re.search("==|@", line) for line in self.lines):
            self.is_export = True

    def add_line(self, line: str, containing_folder: Path, is_constraint: bool = False) -> None:
        option = re.match(r"(-[rcf]|--requirement|--constraint|--find-links)[\s=]*(.+)", line)
        if option and not URL_PATTERN.search(line) and "${" not in (argument := path_in(option[2])):
            kind = option[1].lstrip("-")[0]
            path = locate(containing_folder, argument) or locate(self.folder, argument)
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

        conda's `name=1.0` and `pip list`'s `name 1.0` become `name==1.0`.
        """
        if local := parse_local_requirement(line):
            return self.repair_local_line(line, local)
        line = re.sub(r"^([\w.-]+)(?: *= *| +)(\d[\w.+]*)$", r"\1==\2", line)
        # Skip standard library modules. A package of that name is an outdated backport or an unrelated
        # upload.
        if requirement_name(line) in {"python", *getattr(sys, "stdlib_module_names", ())} and ";" not in line:
            return None
        return line if requirement_name(line) or URL_PATTERN.search(line) or "${" in line else None

    def repair_local_line(self, line: str, local: LocalRequirement) -> str | None:
        """Points a requirement at the uploaded package. Without one it is skipped, and never sought on an index."""
        path = locate(self.folder, local.path)
        if path is None or not (is_uploaded(path) or is_package(path)):
            if not local.name or not PUBLISHED_BUILD_PATH.search(local.path):
                return None
            self.is_export = True
            return local.name + local.extras
        if path.is_file():
            self.files.append(path)
        is_plain = not re.search("file:|[@{]", line) and path == (self.folder / local.path).resolve()
        return line if is_plain else local.line_for(path)


def read_groups(paths: list[str]) -> list[Requirements]:
    """Reads requirements files, and groups them by folder so that each group is resolved together.

    The groups are installed in order, so the pins of a later folder override those of an earlier one.
    """
    groups: dict[Path, Requirements] = {}
    for path in map(Path, paths):
        folder = path.parent.parent if path.parent.name == "requirements" else path.parent
        groups.setdefault(folder, Requirements(folder=folder)).add_file(path)
    return list(groups.values())
