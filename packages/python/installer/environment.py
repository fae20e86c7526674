"""The environment that setup makes. It lies in one folder, so that it can be cached, and needs no root."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import site
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, field
from functools import lru_cache
from importlib.metadata import Distribution, distributions
from pathlib import Path

from process import run, say
from requirements import normalize

BASE = Path(__file__).resolve().parent.parent
ROOT, DOWNLOADS = BASE / "env", BASE / "downloads"
USER_LINK = Path(site.getusersitepackages(), "dekuper-environment.pth")
IMAGE_PYTHON = f"python3.{sys.version_info[1]}"


def distributions_in(folders: list[str]) -> dict[str, Distribution]:
    found: dict[str, Distribution] = {}
    for one in distributions(path=folders):
        for name in one.metadata.get_all("Name") or []:
            found.setdefault(normalize(name), one)
    return found


@lru_cache(maxsize=None)
def image_packages() -> dict[str, Distribution]:
    return distributions_in(image_folders())


def image_folders() -> list[str]:
    return [one for one in sys.path if one.endswith("-packages") and not one.startswith(str(BASE))]


def remove_user_link() -> None:
    with suppress(OSError):
        USER_LINK.unlink()


@dataclass
class Environment:
    prefix: str = str(ROOT / "python")
    shares_image: bool = False
    # False if a step has failed that may succeed next time.
    is_complete: bool = True
    variables: dict[str, str] = field(default_factory=dict)
    python_path: list[str] = field(default_factory=list)
    # A folder of the project in which tools expect the environment.
    alias: str | None = None
    notes: list[str] = field(default_factory=list)

    @property
    def python(self) -> Path:
        return Path(self.prefix, "bin", "python")

    @property
    def site_packages(self) -> Path:
        return next(Path(self.prefix).glob("lib/python*/site-packages")).resolve()

    def installed(self) -> dict[str, Distribution]:
        return distributions_in([str(self.site_packages)])

    def has(self, name: str) -> bool:
        return name in self.installed() or (self.shares_image and name in image_packages())

    def note(self, line: str) -> None:
        """Tells the user now, and again whenever this environment is restored."""
        if line not in self.notes:
            self.notes.append(line)
            say(line)

    def create(self, shares_image: bool, python: str | Path = sys.executable) -> None:
        run(python, "-m", "venv", "--clear", "--without-pip", *["--system-site-packages"] * shares_image, self.prefix)
        self.shares_image = shares_image
        if shares_image and sys.prefix != sys.base_prefix:
            self.share_image()

    def share_image(self) -> None:
        lines = [f"import site; site.addsitedir({folder!r})\n" for folder in image_folders()]
        lines.append(f"{Path(os.__file__).parent}\n")  # It may have the image's sitecustomize.
        (self.site_packages / "~image.pth").write_text("".join(lines))
        self.shares_image = True

    @contextmanager
    def showing_image(self) -> Iterator[None]:
        """uv sees only one folder, and would download another torch. Entries without files stand for the image's."""
        own, stubs = self.installed(), []
        for name, package in image_packages().items() if self.shares_image else ():
            if name in own:
                continue
            stub = self.site_packages / f"{name.replace('-', '_')}-{package.version}.dist-info"
            lines = ["Metadata-Version: 2.1", f"Name: {name}", f"Version: {package.version}"]
            lines += [f"Provides-Extra: {extra}" for extra in package.metadata.get_all("Provides-Extra") or []]
            lines += [f"Requires-Dist: {line}" for line in package.requires or []]
            files = {"METADATA": "\n".join(lines) + "\n", "STUB": ""}
            files["entry_points.txt"] = package.read_text("entry_points.txt") or ""
            files["RECORD"] = "".join(f"{stub.name}/{file},,\n" for file in [*files, "RECORD"])
            stub.mkdir()
            stubs.append(stub)
            for file, text in files.items():
                (stub / file).write_text(text, "utf-8")
        try:
            yield
        finally:
            for stub in stubs:
                if (stub / "STUB").exists():
                    shutil.rmtree(stub)

    def wrap_image_programs(self) -> None:
        """The image's own torchrun or pip would start the image's Python."""
        entries = [entry for package in image_packages().values() for entry in package.entry_points]
        for entry in entries if self.shares_image else ():
            program = Path(self.prefix, "bin", entry.name)
            if entry.group == "console_scripts" and not program.exists():
                module, _, function = map(str.strip, entry.value.partition("[")[0].partition(":"))
                code = f"import sys\nfrom {module} import {function.partition('.')[0]}\n"
                program.write_text(f"#!{self.python}\n{code}if __name__ == '__main__':\n    sys.exit({function}())\n")
                program.chmod(0o755)

    def store(self) -> None:
        (ROOT / "environment.json").write_text(json.dumps(asdict(self)))

    @staticmethod
    def load() -> Environment:
        return Environment(**json.loads((ROOT / "environment.json").read_text()))

    def activate(self, script: Path) -> None:
        """Writes the exports for the command. Programs that name another path to Python find the packages too."""
        tools = "".join(f":{folder}" for folder in sorted(ROOT.glob("tools/*/bin")))
        lines = [f"{name}={shlex.quote(value)}" for name, value in self.variables.items()]
        lines.append(f'PATH="{self.prefix}/bin:$HOME/.local/bin:$PATH{tools}"')
        if self.python_path:
            lines.append(f'PYTHONPATH={shlex.quote(":".join(self.python_path))}"${{PYTHONPATH:+:$PYTHONPATH}}"')
        script.write_text("".join(f"export {line}\n" for line in lines))
        if self.alias:
            shutil.rmtree(self.alias, ignore_errors=True)
            os.mkdir(self.alias)
            for entry in Path(self.prefix).iterdir():
                Path(self.alias, entry.name).symlink_to(entry)
        if self.shares_image and site.ENABLE_USER_SITE:
            with suppress(OSError):
                USER_LINK.parent.mkdir(parents=True, exist_ok=True)
                addition = f"site.addsitedir({str(self.site_packages)!r})"
                USER_LINK.write_text(f"import site, sys; sys.prefix == {sys.prefix!r} and {addition}\n")
