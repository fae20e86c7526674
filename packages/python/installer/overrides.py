"""The packages that take precedence over the project's files: those of `--with`, and the user's local ones."""

from __future__ import annotations

import re
from argparse import Namespace
from dataclasses import replace
from pathlib import Path

from local_paths import LocalRequirement
from requirements import Requirements, requirement_extras, requirement_name, requirement_path
from task import ROOT


def editable_line(path: Path, extras: list[str]) -> str:
    return LocalRequirement("", "", f"[{','.join(extras)}]" if extras else "", is_editable=True).line_for(path)


class Overrides:
    def __init__(self, options: Namespace) -> None:
        # Each source is `NAME[EXTRAS]=PATH`. The name is empty if only a build can tell it.
        pairs = [pair.split("=", 1) for pair in options.source]
        self.sources = [(requirement_name(name), requirement_extras(name), ROOT / path) for name, path in pairs]
        self.skipped = set(options.skip)
        # A bare name accepts the version that the project asks for.
        self.pins = {requirement_name(line): line for line in options.additions if re.search("[<>=@]", line)}
        self.pins.pop("", None)
        self.lines = [*options.additions, *(editable_line(path, extras) for _, extras, path in self.sources)]

    def apply_to(self, group: Requirements) -> Requirements:
        """Replaces the overridden lines. It adds every local package, since any requirement may depend on one."""
        lines = [
            self.pins.get(name, line) for line in group.lines if (name := requirement_name(line)) not in self.skipped
        ]
        paths = {(group.folder / path).resolve() for path in filter(None, map(requirement_path, lines))}
        for name, extras, path in self.sources:
            if lines and path not in paths:
                listed = [line for line in lines if name and requirement_name(line) == name]
                lines = [line for line in lines if line not in listed]
                lines.append(editable_line(path, sum(map(requirement_extras, listed), extras)))
        return replace(group, lines=lines)
