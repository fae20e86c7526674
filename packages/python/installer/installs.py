"""Installs requirements with uv or pip, and reacts to their errors."""

from __future__ import annotations

import os
import re
import sys
import tempfile
from dataclasses import dataclass, field, replace
from pathlib import Path

import diagnosis
from environment import Environment, image_packages
from process import Failure, run, succeeds
from requirements import Requirements, name_of, normalize, path_of
from tools import find_uv, pip_settings

# What a build may get although no file lists it. Any other module's name may be a stranger's at the index.
BUILD_TOOLS = {
    name: name for name in ["Cython", "ninja", "numpy", "packaging", "pip", "psutil", "pybind11", "torch", "wheel"]
}
BUILD_TOOLS["pkg_resources"] = "setuptools<81"
# Released clients skip these packages of conda, Debian and other systems in any file, so such files must keep working.
SKIPPED_BY_RELEASES = re.compile(
    r"(py|pypi)win32|pywinpty|windows-curses|pyobjc.*|tensorflow-(macos|metal|intel)|pkg-resources|python-apt"
    r"|mkl-(fft|random|service)|(ana)?conda(-.*)?|libmambapy|menuinst|navigator-updater"
)
NO_ISOLATION = "--no-build-isolation"
PRETEND_VERSION = "SETUPTOOLS_SCM_PRETEND_VERSION"


class TorchConflict(Failure):
    """The requirements rule out the image's torch."""


def torch_constraint(sign: str) -> str:
    torch = image_packages().get("torch")
    return f"torch{sign}{torch.version if sign == '==' else torch.version.partition('+')[0]}" if torch else ""


@dataclass
class Installer:
    environment: Environment
    torch: str = ""
    is_offline: bool = False
    flags: list[str] = field(default_factory=list)

    def add(self, *lines: str) -> None:
        self.install(Requirements(list(lines)))

    def install(self, wanted: Requirements, *flags: str) -> None:
        """Each repair changes the request, and none is tried twice. The error that has no repair is the real one."""
        if not wanted.lines:
            return None
        uv, provided = find_uv(self.is_offline), set()
        while wanted.lines:
            try:
                return self.attempt(uv, wanted, flags)
            except Failure as failure:
                if self.torch and diagnosis.conflicts_with(failure, self.torch):
                    raise TorchConflict(failure.output) from None
                module = diagnosis.module_missing_in_build(failure)
                if (lines := self.repair_lines(failure, wanted)) is not None:
                    wanted = replace(wanted, lines=lines)
                elif module and module not in provided:
                    provided.add(module)
                    if NO_ISOLATION not in flags:
                        wanted, flags = self.install_others(failure, wanted, flags), (*flags, NO_ISOLATION)
                    self.provide_for_build(module, wanted)
                elif diagnosis.lacks_git_version(failure) and PRETEND_VERSION not in os.environ:
                    os.environ.update({PRETEND_VERSION: "0.0.0", "SETUPTOOLS_SCM_IGNORE_DUBIOUS_OWNER": "1"})
                elif uv and not diagnosis.is_build(failure) and not diagnosis.wanted_python(failure):
                    uv = None  # pip accepts more options, and flawed metadata.
                else:
                    raise

    def repair_lines(self, failure: Failure, wanted: Requirements) -> list[str] | None:
        foreign, missing = diagnosis.for_other_system(failure), diagnosis.unavailable(failure)
        if not foreign and (python := diagnosis.wanted_python(failure)) and (uv := find_uv(self.is_offline)):
            try:  # uv names the Python first, even if that has no wheel for Linux either.
                self.attempt(uv, wanted, ("--dry-run", "--no-deps", f"--python-version={python}"))
            except Failure as other:
                foreign, missing = diagnosis.for_other_system(other), diagnosis.unavailable(other)
        old_name, new_name = diagnosis.renamed(failure) or (None, "")
        for line in filter(name_of, wanted.lines):
            name, others = name_of(line), [one for one in wanted.lines if one != line]
            if name == old_name:
                self.environment.note(f"{name} says that its name is {new_name}, so that is installed.")
                return [*others, new_name]
            if name == foreign:
                self.environment.note(f"Skipping {line}, which does not exist for Linux.")
                return others
            is_optional = wanted.is_export or line.endswith("==0.0.0") or SKIPPED_BY_RELEASES.fullmatch(name)
            if name == missing and is_optional:
                public = re.sub(r"(==[\w.]+)\+[\w.]+", r"\1", line)
                action = "it is skipped" if public == line else f"{public} is installed"
                self.environment.note(f"The index lacks {line}, which another machine has exported, so {action}.")
                return others if public == line else [*others, public]
        return None

    def install_others(self, failure: Failure, wanted: Requirements, flags: tuple[str, ...]) -> Requirements:
        """A build that imports a package comes after all others, so that it sees their final versions."""
        culprit = diagnosis.failed_build(failure)

        def is_culprit(line: str) -> bool:
            if (path := path_of(line)) is not None:
                return not culprit or (wanted.folder / path).resolve().name in culprit
            if name_of(line):
                return name_of(line) == name_of(culprit)
            return not culprit or line.split()[-1] in culprit

        late = list(filter(is_culprit, wanted.lines))
        if not late or any("--hash" in line for line in late):
            return wanted
        early = [line for line in wanted.lines if line not in late]
        self.install(replace(wanted, lines=early), *flags)
        pins = [line for line in early if re.fullmatch(r"[\w.-]+\s*[<>=!~][^+]*", line)]
        return replace(wanted, lines=late, constraints=[*wanted.constraints, *pins])

    def provide_for_build(self, module: str, wanted: Requirements) -> None:
        lines = [name for name in ("setuptools", "wheel", "ninja") if not self.environment.has(name)]
        if not succeeds(self.environment.python, "-c", f"import importlib.util as u; assert u.find_spec({module!r})"):
            listed = [line for line in wanted.lines if name_of(line) == normalize(module) and [line] != wanted.lines]
            lines += listed or filter(None, [BUILD_TOOLS.get(module)])
        for line in [] if self.is_offline else lines:
            try:
                self.attempt(find_uv(False), replace(wanted, lines=[line]), ())
            except Failure:
                continue  # The build's next error says whether it was needed.

    def attempt(self, uv: str | None, wanted: Requirements, flags: tuple[str, ...]) -> None:
        python = self.environment.python
        env = {"PATH": f"{python.parent}:{os.environ['PATH']}"}
        with tempfile.TemporaryDirectory() as folder:
            files = {"-r": [*wanted.options, *wanted.lines], "-c": [*wanted.constraints, self.torch]}
            words = [*self.flags, *sorted({*flags, *["--no-index", NO_ISOLATION] * self.is_offline})]
            for option, lines in files.items():
                if any(lines):
                    words += [option, f"{folder}/requirements{option}.txt"]
                    Path(words[-1]).write_text("\n".join(lines) + "\n", "utf-8")
            if uv is None:
                has_pip = self.environment.has("pip")
                pip = [str(python), "-m", "pip"] if has_pip else [sys.executable, "-m", "pip", f"--python={python}"]
                words += ["--use-pep517", "--no-compile", "--src", f"{self.environment.prefix}/src"]
                words += ["--ignore-requires-python"] * ("--no-deps" in flags)
                run(*pip, "install", *words, cwd=wanted.folder, env=env)
                return
            if "cert" in pip_settings():
                env["SSL_CERT_FILE"] = pip_settings()["cert"]
            with self.environment.showing_image():
                run(uv, "pip", "install", "--python", python, *like_pip(wanted), *words, cwd=wanted.folder, env=env)


def like_pip(wanted: Requirements) -> list[str]:
    """The options with which uv takes packages from where pip would."""
    settings = dict(pip_settings())
    if any(re.match(r"-i|--index-url", line) for line in wanted.options):
        settings.pop("index-url", None)
    words = ["--no-config", "--no-sources", "--index-strategy", "unsafe-best-match"]
    for name in ("index-url", "extra-index-url", "find-links", "trusted-host", "no-binary", "only-binary"):
        words += [f"--{name}={value}" for value in settings.get(name, "").split()]
    words += [f"--constraint={path}" for path in os.environ.get("PIP_CONSTRAINT", "").split()]
    return words + [f"--{name}" for name in ("no-index", "pre") if settings.get(name, "").lower() in ("1", "true")]
