"""The user's own package. It runs from its folder, and no release from an index takes its place."""

from __future__ import annotations

import re
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

import diagnosis
from installs import Installer
from process import Failure, read_text
from requirements import Requirements, extras_of, name_of, normalize, path_of
from sources import local_folder
from tools import library


def parse_toml(text: str) -> dict[str, Any]:
    try:
        return library("tomllib" if sys.version_info >= (3, 11) else "tomli", "tomli==2.2.1").loads(text)
    except ValueError:
        return {}  # The plan has warned of it.


def inline_dependencies(script: str) -> list[str]:
    block = re.search(r"(?m)^# /// script[ \t]*\n((?:#(?: .*)?\n)*?)# ///[ \t]*$", read_text(script))
    return parse_toml(re.sub(r"(?m)^# ?", "", block[1])).get("dependencies", []) if block else []


class Project:
    def __init__(self, folder: str | Path, extras: list[str], is_package: bool = True) -> None:
        self.folder, self.extras, self.is_package = Path(folder).resolve(), set(map(normalize, extras)), is_package
        paths = [self.folder / name for name in ("pyproject.toml", "setup.cfg", "setup.py")]
        toml, config, script = (read_text(path) if path.is_file() else "" for path in paths)
        pyproject = parse_toml(toml)
        self.table, self.poetry = pyproject.get("project", {}), pyproject.get("tool", {}).get("poetry", {})
        names = re.findall(r"(?m)^name *= *([\w.-]+)", config)
        names += re.findall(r"""(?s)\bsetup\s*\([^(]*?\bname\s*=\s*["']([\w.-]+)""", script)
        self.name = normalize(self.table.get("name") or self.poetry.get("name") or next(iter(names), ""))
        self.is_required = self.has_failed = False

    def without_itself(self, wanted: Requirements) -> Requirements:
        """Takes the project out of some requirements, and keeps the extras that they ask of it."""

        def is_own(line: str) -> bool:
            if (path := path_of(line)) is not None:
                return (wanted.folder / path).resolve() == self.folder
            return bool(self.name) and name_of(line) == self.name

        for line in filter(is_own, wanted.lines):
            self.extras.update(map(normalize, extras_of(line)))
            self.is_required = True
        return replace(wanted, lines=[line for line in wanted.lines if not is_own(line)])

    def dependencies(self, installer: Installer) -> Requirements:
        while True:  # An extra can include others.
            extras = set(self.extras)
            wanted = self.without_itself(Requirements(self.declared(installer), self.folder))
            if extras == self.extras:
                urls = [source["url"] for source in self.poetry.get("source", []) if "url" in source]
                return replace(wanted, options=[f"--extra-index-url {url}" for url in urls])

    def declared(self, installer: Installer) -> list[str]:
        if "dependencies" in self.poetry and "dependencies" not in self.table:
            package = library("poetry.core.factory", "poetry-core>=2,<3").Factory().create_poetry(self.folder).package
            chosen = [one for one in package.requires if not one.is_optional() or self.extras & set(one.in_extras)]
            return [one.to_pep_508(False) for one in chosen]
        if self.table and "dependencies" not in self.table.get("dynamic", []):
            optional = self.table.get("optional-dependencies", {})
            chosen = [line for extra in optional if normalize(extra) in self.extras for line in optional[extra]]
            return [*self.table.get("dependencies", []), *chosen]
        self.install(installer)  # Only its build knows them.
        built = installer.environment.installed().get(self.name)

        def marker(extra: re.Match[str]) -> str:
            return 'os_name == "posix"' if normalize(extra[1]) in self.extras else 'os_name == "none"'

        lines = [re.sub(r"""extra *== *["'](.*?)["']""", marker, line) for line in (built and built.requires) or []]
        return [line for line in lines if name_of(line) != self.name or '"none"' not in line]

    def is_installed(self, installer: Installer) -> bool:
        for name, package in installer.environment.installed().items():
            if local_folder(package) == self.folder:
                self.name = name
                return True
        return False

    def install(self, installer: Installer) -> None:
        """Call it last, too: another package may have brought the project's release as its dependency."""
        if not self.is_package or self.has_failed or self.is_installed(installer):
            return
        try:
            replace(installer, torch="").install(Requirements(["-e ."], self.folder), "--no-deps")
            self.is_installed(installer)
        except Failure as failure:
            self.give_up(installer, failure)

    def give_up(self, installer: Installer, failure: Failure) -> None:
        environment, self.has_failed = installer.environment, True
        environment.is_complete &= diagnosis.is_build(failure)
        errors = re.findall(r"(?m)^\s*(\w*[eE]rror: (?!subprocess|metadata|The build).*)", failure.output)
        environment.note("The project could not be installed, so Python imports it from its folder. The cause:")
        environment.note(errors[-1] if errors else failure.report())
        self.import_from_folder(installer)

    def import_from_folder(self, installer: Installer) -> None:
        installer.environment.python_path += [str(one) for one in (self.folder / "src", self.folder) if one.is_dir()]
