"""Installs the user's project in editable mode, so that the uploaded code runs instead of a published release."""

from __future__ import annotations

import re
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

import diagnosis
from installs import Installer
from local_paths import parse_local_requirement
from origins import local_source_folder
from process import CommandError, read_lossy, read_text
from requirements import Requirements, normalize_name, requirement_extras, requirement_name, requirement_path
from tools import import_or_install


def parse_toml(text: str) -> dict[str, Any]:
    try:
        return import_or_install("tomllib" if sys.version_info >= (3, 11) else "tomli", "tomli==2.5.0").loads(text)
    except ValueError:
        # The client has already warned the user about the invalid TOML when it planned the task.
        return {}


def inline_dependencies(script: str) -> list[str]:
    """Returns the dependencies from a script's inline metadata block, as defined by PEP 723."""
    block = re.search(r"(?m)^# /// script[ \t]*\n((?:#(?: .*)?\n)*?)# ///[ \t]*$", read_lossy(script))
    return parse_toml(re.sub(r"(?m)^# ?", "", block[1])).get("dependencies", []) if block else []


class Project:
    """The user's own Python project, as described by its pyproject.toml, setup.cfg or setup.py."""

    def __init__(self, folder: str | Path, extras: list[str], is_package: bool = True) -> None:
        self.folder = Path(folder).resolve()
        self.extras = set(map(normalize_name, extras))
        self.is_package = is_package
        toml_file, *setup_files = (self.folder / name for name in ("pyproject.toml", "setup.cfg", "setup.py"))
        config, script = (read_lossy(path) if path.is_file() else "" for path in setup_files)
        pyproject = parse_toml(read_text(toml_file) if toml_file.is_file() else "")
        self.project_table = pyproject.get("project", {})
        self.poetry_table = pyproject.get("tool", {}).get("poetry", {})
        names = re.findall(r"(?m)^name *= *([\w.-]+)", config)
        names += re.findall(r"""(?s)\bsetup\s*\([^(]*?\bname\s*=\s*["']([\w.-]+)""", script)
        self.name = normalize_name(
            self.project_table.get("name") or self.poetry_table.get("name") or next(iter(names), "")
        )
        self.is_required = self.has_install_failed = False

    def remove_self_references(self, requirements: Requirements) -> Requirements:
        """Removes the project itself from the requirements, and records the extras requested for it."""

        def refers_to_project(line: str) -> bool:
            if (path := requirement_path(line)) is not None:
                return (requirements.folder / path).resolve() == self.folder
            return bool(self.name) and requirement_name(line) == self.name

        for line in filter(refers_to_project, requirements.lines):
            self.extras.update(map(normalize_name, requirement_extras(line)))
            self.is_required = True
        return replace(requirements, lines=[line for line in requirements.lines if not refers_to_project(line)])

    def dependencies(self, installer: Installer) -> Requirements:
        # An extra can refer to other extras of the project, so repeat until no new ones appear.
        while True:
            extras = set(self.extras)
            declared = Requirements(folder=self.folder)
            for line in self.declared_dependencies(installer):
                if parse_local_requirement(line):
                    declared.add_line(line, self.folder)
                else:
                    declared.lines.append(line)
            requirements = self.remove_self_references(declared)
            if extras == self.extras:
                urls = [source["url"] for source in self.poetry_table.get("source", []) if "url" in source]
                return replace(requirements, options=[f"--extra-index-url {url}" for url in urls])

    def declared_dependencies(self, installer: Installer) -> list[str]:
        if "dependencies" in self.poetry_table and "dependencies" not in self.project_table:
            package = (
                import_or_install("poetry.core.factory", "poetry-core>=2,<3")
                .Factory()
                .create_poetry(self.folder)
                .package
            )
            chosen = [
                dependency
                for dependency in package.requires
                if not dependency.is_optional() or self.extras & set(dependency.in_extras)
            ]
            return [dependency.to_pep_508(False) for dependency in chosen]
        dynamic = self.project_table.get("dynamic", [])
        has_dynamic_requirements = "dependencies" in dynamic or (self.extras and "optional-dependencies" in dynamic)
        if self.project_table and not has_dynamic_requirements:
            optional = self.project_table.get("optional-dependencies", {})
            chosen = [line for extra in optional if normalize_name(extra) in self.extras for line in optional[extra]]
            return [*self.project_table.get("dependencies", []), *chosen]
        # The dependencies are computed at build time, so build the project and read them from its metadata.
        self.install(installer)
        built = installer.environment.installed_packages().get(self.name)

        def resolve_extra_marker(extra: re.Match[str]) -> str:
            """Replaces an `extra == ...` marker with one that holds only if that extra is selected."""
            return 'os_name == "posix"' if normalize_name(extra[1]) in self.extras else 'os_name == "none"'

        provided = (built and built.metadata.get_all("Provides-Extra")) or []
        for extra in sorted(self.extras - set(map(normalize_name, provided))):
            installer.environment.add_note(f"The project has no extra {extra}.")
        requires = built.requires if built else None
        lines = [re.sub(r"""extra *== *["'](.*?)["']""", resolve_extra_marker, line) for line in requires or []]
        return [line for line in lines if requirement_name(line) != self.name or '"none"' not in line]

    def is_installed(self, installer: Installer) -> bool:
        """Returns whether the project is installed from its folder.

        If so, it updates `name` from the installed metadata.
        """
        for name, package in installer.environment.installed_packages().items():
            if local_source_folder(package) == self.folder:
                self.name = name
                return True
        return False

    def install(self, installer: Installer) -> None:
        """Installs the project in editable mode, without its dependencies.

        Call it again after all other installations, because one of them may have replaced the project with a
        published release.
        """
        if not self.is_package or self.has_install_failed or self.is_installed(installer):
            return
        try:
            replace(installer, torch_constraint="").install(Requirements(["-e ."], self.folder), "--no-deps")
            self.is_installed(installer)  # This call reads the project's name from its new metadata.
        except CommandError as failure:
            self.handle_install_failure(installer, failure)

    def handle_install_failure(self, installer: Installer, failure: CommandError) -> None:
        """Warns that the project could not be installed, and makes it importable through PYTHONPATH instead."""
        environment = installer.environment
        self.has_install_failed = True
        # A build error would recur, but other errors may be transient, so the next run should try again.
        if not diagnosis.is_build_failure(failure):
            environment.is_complete = False
        errors = re.findall(r"(?m)^\s*(\w*[eE]rror: (?!subprocess|metadata|The build).*)", failure.output)
        environment.add_note("The project could not be installed, so Python imports it from its folder. The cause:")
        environment.add_note(errors[-1] if errors else failure.output_tail())
        self.add_to_python_path(installer)

    def add_to_python_path(self, installer: Installer) -> None:
        installer.environment.python_path += [
            str(folder) for folder in (self.folder / "src", self.folder) if folder.is_dir()
        ]
