"""The packages that take precedence over the project's files: those of `--with`, and the user's local ones."""

from __future__ import annotations

import re
from argparse import Namespace
from dataclasses import replace
from pathlib import Path

from image_torch import is_companion, without_torch_pins, without_version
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
        self.pins = {requirement_name(line): line for line in options.additions if re.search("[<>=@]", line)}
        self.pins.pop("", None)
        # A bare name accepts any version, from wherever the project takes that package.
        self.unpinned = set(filter(None, map(requirement_name, options.additions))) - self.pins.keys()
        self.frees_torch: bool = options.frees_torch
        self.lines = [*options.additions, *(editable_line(path, extras) for _, extras, path in self.sources)]

    def apply_to(self, group: Requirements) -> Requirements:
        """Replaces the overridden lines. It adds every local package, since any requirement may depend on one."""
        lines = [
            without_version(line) if name in self.unpinned else self.pins.get(name, line)
            for line in (without_torch_pins(group.lines) if self.frees_torch else group.lines)
            if (name := requirement_name(line)) not in self.skipped
        ]
        constraints = [line for line in group.constraints if not self.replaces(requirement_name(line))]
        paths = {(group.folder / path).resolve() for path in filter(None, map(requirement_path, lines))}
        for name, extras, path in self.sources:
            if lines and path not in paths:
                listed = [line for line in lines if name and requirement_name(line) == name]
                lines = [line for line in lines if line not in listed]
                lines.append(editable_line(path, sum(map(requirement_extras, listed), extras)))
        return replace(group, lines=lines, constraints=constraints)

    def replaces(self, name: str) -> bool:
        return name in self.pins or name in self.unpinned or (self.frees_torch and is_companion(name))
