"""Installs requirements with uv or pip, and recovers from common installation errors."""

from __future__ import annotations

import os
import re
import sys
import tempfile
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from pathlib import Path

import diagnosis
import image_torch
from environment import Environment, image_packages, irreplaceable_image_packages
from process import CommandError, command_succeeds, run
from requirements import Requirements, normalize_name, requirement_name, requirement_path
from tools import find_uv, pip_settings

# The packages that are installed automatically when a build imports them without declaring them, by module
# name. Other names are never guessed, because anyone could have published a package under such a name.
TRUSTED_BUILD_DEPENDENCIES = {
    name: name for name in ["Cython", "ninja", "numpy", "packaging", "pip", "psutil", "pybind11", "torch", "wheel"]
}
TRUSTED_BUILD_DEPENDENCIES["pkg_resources"] = "setuptools<81"
# Packages specific to conda, Debian, macOS or Windows, which are skipped if the index does not have them.
# Released clients skip them even in handwritten requirements files, so such files must keep working.
SKIPPABLE_PLATFORM_PACKAGES = re.compile(
    r"(py|pypi)win32|pywinpty|windows-curses|pyobjc.*|tensorflow-(macos|metal|intel)|pkg-resources|python-apt"
    r"|mkl-(fft|random|service)|(ana)?conda(-.*)?|libmambapy|menuinst|navigator-updater"
)
NO_BUILD_ISOLATION = "--no-build-isolation"
SCM_VERSION_VARIABLE = "SETUPTOOLS_SCM_PRETEND_VERSION"


class TorchConflict(CommandError):
    """Raised when the requirements are incompatible with the version of torch in the container image."""


def image_torch_constraint(comparison: str) -> str:
    torch = image_packages().get("torch")
    if torch is None:
        return ""
    # A local version label such as "+cu124" is not allowed in an ordered comparison.
    version = torch.version if comparison == "==" else torch.version.partition("+")[0]
    return f"torch{comparison}{version}"


@dataclass
class Installer:
    environment: Environment
    # A constraint such as `torch==2.6.0` that applies to every installation, or an empty string for none.
    torch_constraint: str = ""
    is_offline: bool = False
    flags: list[str] = field(default_factory=list)
    # The image's packages that count as installed. All others are resolved afresh if something requires them.
    retained: set[str] = field(default_factory=lambda: set(irreplaceable_image_packages()))
    constraints: list[str] = field(default_factory=list)
    # Whether the user has chosen the image's torch over the project's pins, and also over those of its dependencies.
    frees_torch: bool = False
    forces_torch: bool = False

    def install_packages(self, *lines: str) -> None:
        self.install(Requirements(list(lines)))

    def install(self, requirements: Requirements, *flags: str) -> None:
        """Installs the requirements, and retries with a workaround after each failure that has a known cause.

        No workaround is applied twice, so the loop ends. A failure without a workaround is raised to the
        caller.
        """
        if not requirements.lines:
            return None
        uv = find_uv(self.is_offline)
        provided_modules = set()
        while requirements.lines:
            try:
                return self.run_install_command(uv, requirements, flags)
            except CommandError as failure:
                if self.frees_torch and (fitted := self.fit_to_image_torch(failure, requirements)) != requirements:
                    requirements = fitted
                    continue
                if self.torch_constraint and diagnosis.conflicts_with(failure, self.torch_constraint):
                    raise TorchConflict(failure.output) from None
                module = diagnosis.module_missing_in_build(failure)
                replaceable = image_packages().keys() - self.retained if self.environment.shares_image else set()
                unavailable = diagnosis.package_missing_from_index(failure) or requirement_name(
                    diagnosis.failed_build_target(failure) if diagnosis.is_build_failure(failure) else ""
                )
                if unavailable in replaceable:
                    self.retained.add(unavailable)
                elif (lines := self.repair_requirements(failure, requirements)) is not None:
                    requirements = replace(requirements, lines=lines)
                elif module and module not in provided_modules:
                    provided_modules.add(module)
                    # The build imports a module that it does not declare, so let it see the environment's
                    # packages.
                    if NO_BUILD_ISOLATION not in flags:
                        requirements = self.install_all_but_failed_build(failure, requirements, flags)
                        flags = (*flags, NO_BUILD_ISOLATION)
                    self.install_build_dependency(module, requirements)
                elif diagnosis.lacks_git_version(failure) and SCM_VERSION_VARIABLE not in os.environ:
                    # The build cannot read its version from Git history, so give it a placeholder version.
                    os.environ.update({SCM_VERSION_VARIABLE: "0.0.0", "SETUPTOOLS_SCM_IGNORE_DUBIOUS_OWNER": "1"})
                elif uv and not diagnosis.is_build_failure(failure) and not diagnosis.required_python_version(failure):
                    # Fall back to pip, which supports more options than uv and tolerates invalid package
                    # metadata.
                    uv = None
                elif replaceable and not uv and not diagnosis.is_build_failure(failure):
                    return self.install_with_image_versions(requirements, flags)
                else:
                    raise

    def fit_to_image_torch(self, failure: CommandError, requirements: Requirements) -> Requirements:
        """Gives up the next pins that conflict with the image's torch, if there are any.

        A frozen list also pins what its own torch needed, such as sympy, so those go first. Overriding the pins of
        other packages comes last, because the resolver then no longer seeks releases that match the image's torch.
        """
        if not diagnosis.is_torch_conflict(failure):
            return requirements
        named = set(map(normalize_name, re.findall(r"[\w.-]+(?=[<>=!~])", failure.unwrapped_output)))
        blamed = named & image_torch.torch_dependencies() - {"torch"}

        def freed(lines: list[str]) -> list[str]:
            return [image_torch.without_version(line) if requirement_name(line) in blamed else line for line in lines]

        fitted = replace(requirements, lines=freed(requirements.lines), constraints=freed(requirements.constraints))
        if fitted != requirements:
            self.environment.add_note(f"The image's torch needs another version of {', '.join(sorted(blamed))}.")
        elif self.forces_torch and not requirements.overrides and find_uv(self.is_offline):
            pin = diagnosis.blamed_requirement(failure, self.torch_constraint)
            self.environment.add_note(f"{pin} conflicts with the image's torch, which stays all the same.")
            fitted.overrides = image_torch.image_pins()
        return fitted

    def install_with_image_versions(self, requirements: Requirements, flags: tuple[str, ...]) -> None:
        """The last resort, as when the index is unreachable and the image has all that is required."""
        replace(self, retained=set(image_packages())).run_install_command(None, requirements, flags)
        self.environment.add_note("A fresh resolution has failed, so the image's versions of packages are used.")
        self.environment.is_complete = False

    def repair_requirements(self, failure: CommandError, requirements: Requirements) -> list[str] | None:
        """Returns the requirement lines with the failing one replaced or removed, or None if no repair applies.

        A renamed package is replaced by its successor, and a package for another operating system is dropped.

        A package that the index lacks is repaired only if it probably came from `pip freeze` on another
        machine, because otherwise the user needs to see the error. Its local version label, such as `+cu118`,
        is removed first. If it has none, the package is dropped.
        """
        wrong_platform = diagnosis.package_for_other_platform(failure)
        missing = diagnosis.package_missing_from_index(failure)
        if (
            not wrong_platform
            and (python := diagnosis.required_python_version(failure))
            and (uv := find_uv(self.is_offline))
        ):
            # uv blames the Python version even if the package has no Linux wheel for any version. A dry run
            # with the suggested version reveals whether that is the real cause.
            try:
                self.run_install_command(uv, requirements, ("--dry-run", "--no-deps", f"--python-version={python}"))
            except CommandError as other:
                wrong_platform = diagnosis.package_for_other_platform(other)
                missing = diagnosis.package_missing_from_index(other)
        old_name, new_name = diagnosis.renamed_package(failure) or (None, "")
        for line in filter(requirement_name, requirements.lines):
            name = requirement_name(line)
            others = [entry for entry in requirements.lines if entry != line]
            if name == old_name:
                self.environment.add_note(f"{name} says that its name is {new_name}, so that is installed.")
                return [*others, new_name]
            if name == wrong_platform:
                self.environment.add_note(f"Skipping {line}, which does not exist for Linux.")
                return others
            is_optional = (
                requirements.is_export or line.endswith("==0.0.0") or SKIPPABLE_PLATFORM_PACKAGES.fullmatch(name)
            )
            if name == missing and is_optional:
                without_local_version = re.sub(r"(==[\w.]+)\+[\w.]+", r"\1", line)
                action = "it is skipped" if without_local_version == line else f"{without_local_version} is installed"
                self.environment.add_note(f"The index lacks {line}, which another machine has exported, so {action}.")
                return others if without_local_version == line else [*others, without_local_version]
        return None

    def install_all_but_failed_build(
        self, failure: CommandError, requirements: Requirements, flags: tuple[str, ...]
    ) -> Requirements:
        """Installs everything except the package whose build failed, and returns the remaining requirements.

        That package's build imports its dependencies, so it must come last to compile against their final
        versions. Requirements with hashes are not split, because hash checking needs the complete list.
        """
        culprit = diagnosis.failed_build_target(failure)

        def is_culprit(line: str) -> bool:
            if (path := requirement_path(line)) is not None:
                return not culprit or (requirements.folder / path).resolve().name in culprit
            if requirement_name(line):
                return requirement_name(line) == requirement_name(culprit)
            return not culprit or line.split()[-1] in culprit

        deferred = list(filter(is_culprit, requirements.lines))
        if not deferred or any("--hash" in line for line in deferred):
            return requirements
        early = [line for line in requirements.lines if line not in deferred]
        self.install(replace(requirements, lines=early), *flags)
        pins = [line for line in early if re.fullmatch(r"[\w.-]+\s*[<>=!~][^+]*", line)]
        return replace(requirements, lines=deferred, constraints=[*requirements.constraints, *pins])

    def install_build_dependency(self, module: str, requirements: Requirements) -> None:
        """Installs the basic build tools and the package that provides `module`, for a build without isolation."""
        lines = [name for name in ("setuptools", "wheel", "ninja") if not self.environment.has_package(name)]
        if not command_succeeds(
            self.environment.python, "-c", f"import importlib.util as u; assert u.find_spec({module!r})"
        ):
            listed = [
                line
                for line in requirements.lines
                if requirement_name(line) == normalize_name(module) and [line] != requirements.lines
            ]
            lines += listed or filter(None, [TRUSTED_BUILD_DEPENDENCIES.get(module)])
        if self.is_offline:
            return
        for line in lines:
            try:
                self.run_install_command(find_uv(False), replace(requirements, lines=[line]), ())
            except CommandError:
                # The build may not need this package. If it does, its next attempt fails with a more useful
                # error.
                continue

    def run_install_command(self, uv: str | None, requirements: Requirements, flags: tuple[str, ...]) -> None:
        python = self.environment.python
        env = {"PATH": f"{python.parent}:{os.environ['PATH']}"}
        with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
            files = {
                "-r": [*requirements.options, *requirements.lines],
                "-c": [*requirements.constraints, *self.constraints, self.torch_constraint],
                "--override": requirements.overrides if uv else [],
            }
            offline_flags = ["--no-index", NO_BUILD_ISOLATION] if self.is_offline else []
            arguments = [*self.flags, *sorted({*flags, *offline_flags})]
            for option, lines in files.items():
                if any(lines):
                    arguments += [option, f"{folder}/requirements{option}.txt"]
                    Path(arguments[-1]).write_text("\n".join(lines) + "\n", "utf-8")
            if uv is None:
                has_pip = self.environment.has_package("pip")
                needs_image = NO_BUILD_ISOLATION in arguments or self.retained >= image_packages().keys()
                if self.environment.shares_image and not needs_image:
                    has_pip = "pip" in self.environment.installed_packages()
                    stack.enter_context(self.environment.stub_image_packages(self.retained))
                    stack.enter_context(self.environment.hide_image_packages())
                pip = [str(python), "-m", "pip"] if has_pip else [sys.executable, "-m", "pip", f"--python={python}"]
                arguments += ["--use-pep517", "--no-compile", "--src", f"{self.environment.prefix}/src"]
                # pip would reuse a wheel that it has built under other conditions.
                arguments.append("--no-cache-dir")
                if "--no-deps" in flags:
                    arguments.append("--ignore-requires-python")
                run(*pip, "install", *arguments, cwd=requirements.folder, env=env)
                return
            if "cert" in pip_settings():
                env["SSL_CERT_FILE"] = pip_settings()["cert"]
            with self.environment.stub_image_packages(self.retained):
                run(
                    uv,
                    "pip",
                    "install",
                    "--python",
                    python,
                    *pip_compatible_uv_flags(requirements),
                    *arguments,
                    cwd=requirements.folder,
                    env=env,
                )


def pip_compatible_uv_flags(requirements: Requirements) -> list[str]:
    """Returns the flags that make uv use the same indexes and settings as pip, whose configuration uv ignores."""
    settings = dict(pip_settings())
    if any(re.match(r"-i|--index-url", line) for line in requirements.options):
        settings.pop("index-url", None)
    arguments = ["--no-config", "--no-sources", "--index-strategy", "unsafe-best-match"]
    for name in ("index-url", "extra-index-url", "find-links", "trusted-host", "no-binary", "only-binary"):
        arguments += [f"--{name}={value}" for value in settings.get(name, "").split()]
    arguments += [f"--constraint={path}" for path in os.environ.get("PIP_CONSTRAINT", "").split()]
    return arguments + [f"--{name}" for name in ("no-index", "pre") if settings.get(name, "").lower() in ("1", "true")]
