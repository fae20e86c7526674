"""Stores installed environments in the folder that the provider caches between a project's runs.

Each environment is one tar archive, so packages that the task installs later cannot alter it. The archive
also contains the download cache, which speeds up the next build when the requirements change. The downloads
are hard links to the installed files, so they take up no extra space.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import time
from argparse import Namespace
from contextlib import suppress
from pathlib import Path

import sources
from environment import DOWNLOADS_DIR, ENVIRONMENT_DIR, INSTALLER_DIR, Environment, image_packages
from process import CommandError, command_succeeds, read_text, run
from project import inline_dependencies
from requirements import read_groups

CACHE_DIR = Path(os.environ.get("DEKUPER_ROOT", "/"), "dekuper", "cache", "environment")
IS_CACHE_ENABLED = "environment" in os.environ.get("DEKUPER_CACHES", "").split()
MAX_ARCHIVES = 3
# Every run receives a copy of the whole cache, so older archives are retained only up to this total size.
MAX_TOTAL_BYTES = 2**30
# Environments larger than this are not cached.
MAX_ENVIRONMENT_BYTES = 12 * 2**30
MAX_UNUSED_DOWNLOAD_BYTES = 2**28
# Matches the environment variables that can affect which packages are installed or how they are compiled.
BUILD_VARIABLE_PATTERN = re.compile(r"^(PIP|UV|CONDA|MAMBA|POETRY|CMAKE)_|CUDA_(ARCH|HOME)|FORCE_CUDA|FLAGS$")


def image_cache_key() -> str:
    # Include torch's build, because a local market gives GPU tasks a different one under the same image name.
    torch = image_packages().get("torch")
    build = [torch.version, torch.requires] if torch else None
    return sources.hash_files([], read_text(INSTALLER_DIR / "image"), os.uname().machine, build)[:8]


def cache_key(options: Namespace) -> str:
    """Returns a hash of the installer, its options, the dependency files, build variables and GPU models."""
    requirement_files = list(options.requirement)
    files = set((INSTALLER_DIR / "program").glob("*.py"))
    if options.conda:
        files.add(Path(options.conda))
        included = re.findall(r"- (?:-r|--requirement)[ =]*(?:file:)?(\S+)", read_text(options.conda))
        requirement_files += filter(
            os.path.isfile, (os.path.join(os.path.dirname(options.conda), name) for name in included)
        )
    for folder in filter(None, [options.project, options.uv_sync]):
        files |= sources.glob_all(Path(folder), [*sources.PACKAGE_METADATA_GLOBS, "*.lock", "uv.toml"])
    files.update(map(Path, options.local))
    groups = read_groups(requirement_files)
    return sources.hash_files(
        files.union(*(group.files for group in groups)),
        {**vars(options), "rebuild": None, "script": options.script and inline_dependencies(options.script)},
        [os.path.expandvars(line) for group in groups for line in [*group.options, *group.lines]],
        sorted(item for item in os.environ.items() if BUILD_VARIABLE_PATTERN.search(item[0])),
        gpu_models(),
    )


def gpu_models() -> list[str]:
    """Returns the machine's GPU models.

    They are part of the cache key, because CUDA extensions are compiled for them.
    """
    files = Path("/proc/driver/nvidia/gpus").glob("*/information")
    return sorted({read_text(file).partition("\n")[0] for file in files})


def cache_files_newest_first(pattern: str) -> list[Path]:
    return sorted(CACHE_DIR.glob(pattern), key=os.path.getmtime, reverse=True) if IS_CACHE_ENABLED else []


def extract(archive: Path, *folders: Path) -> bool:
    if command_succeeds("tar", "-xof", archive, "-C", INSTALLER_DIR, *(folder.name for folder in folders)):
        return True
    for folder in folders:
        shutil.rmtree(folder, ignore_errors=True)
    return False


def restore(key: str, rebuild: str | None) -> bool:
    """Restores the newest cached environment that is still valid, and returns whether there was one.

    `rebuild` is the random token of a run that asked for a fresh environment. Only an archive saved with that
    token is accepted, so the run builds once and reuses the result when it restarts.
    """
    for path in cache_files_newest_first(f"{image_cache_key()}-{key}-*.json"):
        with suppress(ValueError, KeyError):
            manifest = json.loads(path.read_text())
            is_wanted = rebuild in (None, manifest["rebuild"]) and sources.are_sources_unchanged(manifest)
            if is_wanted and extract(path.with_suffix(".tar"), ENVIRONMENT_DIR):
                copy_files(manifest["products"], ENVIRONMENT_DIR / "products", Path())
                return True
    return False


def copy_files(names: list[str], source: Path, target: Path) -> None:
    for name in names:
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        (target / name).unlink(missing_ok=True)
        shutil.copy2(source / name, target / name, follow_symlinks=False)


def prepare_downloads(is_fresh: bool) -> None:
    """Sets up the download cache, and seeds it from the newest archive for this image unless `is_fresh` is set."""
    archives = [] if is_fresh else cache_files_newest_first(f"{image_cache_key()}-*.tar")
    if archives:
        # Extract the environment too, because the archived downloads are hard links to its files.
        extract(archives[0], ENVIRONMENT_DIR, DOWNLOADS_DIR)
        shutil.rmtree(ENVIRONMENT_DIR, ignore_errors=True)
    for folder in (ENVIRONMENT_DIR, DOWNLOADS_DIR):
        folder.mkdir(exist_ok=True)
    if IS_CACHE_ENABLED or is_fresh:
        os.environ.update(UV_CACHE_DIR=str(DOWNLOADS_DIR / "uv"), UV_LINK_MODE="hardlink")
        os.environ["CONDA_PKGS_DIRS"] = str(DOWNLOADS_DIR / "conda")
    if is_fresh:
        os.environ["PIP_NO_CACHE_DIR"] = "1"
    # Delete uv's cached builds of local folders. It reuses them until setup.py changes, even if other sources
    # have changed.
    cache = Path(os.environ.get("UV_CACHE_DIR") or Path.home() / ".cache" / "uv")
    for builds in sources.glob_all(cache, ("sdists-*/path", "sdists-*/editable")):
        shutil.rmtree(builds, ignore_errors=True)


def save(key: str, rebuild: str | None, environment: Environment, builds: sources.BuildTracker) -> None:
    """Archives the environment for later runs.

    Caching is optional, so a failure here does not fail the setup. Only the first worker saves, because the
    provider retains only that worker's cache. An incomplete environment gets no manifest, so later runs reuse
    its downloads but never restore it.
    """
    if not IS_CACHE_ENABLED or os.environ.get("PET_NODE_RANK", "0") != "0":
        return
    archive = CACHE_DIR / f"{image_cache_key()}-{key}-{time.time_ns()}.tar"
    temporary = CACHE_DIR.with_name(".draft")
    with suppress(CommandError, OSError):
        manifest = {**builds.create_manifest(environment), "rebuild": rebuild}
        copy_files(manifest["products"], Path(), ENVIRONMENT_DIR / "products")
        size, unused = (
            int(line.split()[0]) * 1024 for line in run("du", "-sk", ENVIRONMENT_DIR, DOWNLOADS_DIR).splitlines()
        )
        if size > MAX_ENVIRONMENT_BYTES:
            return
        # Downloads of packages that are not installed accumulate over rebuilds. Discard the download cache
        # once they add substantially to the archive's size.
        if unused > MAX_UNUSED_DOWNLOAD_BYTES + size / 4:
            shutil.rmtree(DOWNLOADS_DIR)
            DOWNLOADS_DIR.mkdir()
        # Evict the archives that exceed the limits or that this one supersedes. The new archive counts as the
        # first.
        for count, older in enumerate(cache_files_newest_first("*.tar"), 2):
            size += older.stat().st_size
            if count > MAX_ARCHIVES or size > MAX_TOTAL_BYTES or older.name.startswith(f"{image_cache_key()}-{key}"):
                older.with_suffix(".json").unlink(missing_ok=True)
                older.unlink()
        run("tar", "-cf", temporary, "-C", INSTALLER_DIR, ENVIRONMENT_DIR.name, DOWNLOADS_DIR.name)
        temporary.rename(archive)
        if environment.is_complete:
            archive.with_suffix(".json").write_text(json.dumps(manifest))
    temporary.unlink(missing_ok=True)
