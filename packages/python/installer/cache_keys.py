"""The hashes that decide whether a cached environment fits this run."""

from __future__ import annotations

import os
import re
import sys
from argparse import Namespace
from pathlib import Path

from environment import image_packages
from process import read_lossy, read_text
from project import inline_dependencies
from requirements import Requirements, read_groups
from sources import glob_all, hash_files
from task import INSTALLER_DIR, TASK, own_variables

# The package managers' own settings, and the files that they read in a project.
SETTING_VARIABLE = re.compile(r"(PIP|UV|CONDA|MAMBA|POETRY)_")
PROJECT_FILES = ("pyproject.toml", "uv.lock", "uv.toml", "poetry.lock", "poetry.toml")
# A larger file that an earlier line of the setup names is data, and counts only with its size.
MAX_SETUP_FILE_BYTES = 2**26


def image_key() -> str:
    # Include torch's build, because a local market gives GPU tasks a different one under the same image name.
    torch = image_packages().get("torch")
    build = [torch.version, torch.requires] if torch else None
    return hash_files([], TASK["image"], os.uname().machine, build)[:8]


def resolution_key(options: Namespace) -> str:
    """Hashes what decides which packages are installed. An environment with another key is never restored."""
    requirement_files = list(options.requirement)
    files = set((INSTALLER_DIR / "program").glob("*.py"))
    if options.conda:
        files.add(Path(options.conda))
    for folder in filter(None, [options.project, options.uv_sync, *options.local]):
        files |= {Path(folder), *glob_all(Path(folder), PROJECT_FILES)}
    settings = sorted(item for item in os.environ.items() if SETTING_VARIABLE.match(item[0]))
    for name, value in settings:
        for path in (Path(re.sub("^file://", "", word)) for word in value.split()):
            if re.search("CONSTRAINT|OVERRIDE|REQUIREMENT", name) and os.path.isfile(path):
                requirement_files.append(str(path))
            elif name.endswith(("CONFIG_FILE", "FIND_LINKS")):
                files |= {path, *path.glob("*-*.*")}
    groups = read_groups(requirement_files)
    if options.conda:
        groups.append(Requirements(folder=Path(options.conda).parent))
        for line in re.findall(r"""(?:- |[\[,] *)["']?([^\n,\[\]#"']+)""", read_text(options.conda)):
            groups[-1].add_line(line.strip(), groups[-1].folder)
    return hash_files(
        files.union(*(group.files for group in groups)),
        {**vars(options), "rebuild": None, "script": options.script and inline_dependencies(options.script)},
        [os.path.expandvars(line) for group in groups for line in [*group.options, *group.lines]],
        settings,
        earlier_setup(),
        gpus_and_driver(),
        # conda chooses among builds for different processors.
        options.conda and cpu_features(),
    )


def build_key() -> str:
    """Hashes what a build can see besides its sources. With another key, whatever was built is built again."""
    return hash_files(["/var/lib/dpkg/status"], own_variables(), earlier_setup(), gpus_and_driver(), cpu_features())


def earlier_setup() -> str:
    """Hashes the lines before the installer's, the files that they name, and the Python that they leave."""
    sizes = {word: os.path.getsize(word) for word in TASK["words"] if os.path.isfile(word) and os.access(word, os.R_OK)}
    small = [path for path, size in sizes.items() if 0 < size <= MAX_SETUP_FILE_BYTES]
    versions = sorted((name, package.version) for name, package in image_packages().items())
    return hash_files(small, TASK["earlier"], sizes, sys.version, versions)


def gpus_and_driver() -> list[str]:
    files = glob_all(Path("/proc/driver/nvidia"), ["gpus/*/information", "version"])
    return sorted({read_lossy(file).partition("\n")[0] for file in files})


def cpu_features() -> list[str]:
    text = read_lossy("/proc/cpuinfo") if os.path.exists("/proc/cpuinfo") else ""
    return re.findall(r"(?m)^(?:flags|Features)\s*:(.*)", text)[:1]
