"""Stores installed environments in the folder that the provider caches between a project's runs.

Each environment is one tar archive, so packages that the task installs later cannot alter it. The archive
also contains the download cache, which speeds up the next build when the requirements change. The downloads
are hard links to the installed files, so they take up no extra space.
"""

from __future__ import annotations

import json
import os
import shutil
import time
from contextlib import suppress
from pathlib import Path

import sources
from environment import DOWNLOADS_DIR, ENVIRONMENT_DIR
from process import CommandError, command_succeeds, run
from task import INSTALLER_DIR

CACHE_DIR = Path(os.environ.get("DEKUPER_ROOT", "/"), "dekuper", "cache", "environment")
IS_CACHE_ENABLED = "environment" in os.environ.get("DEKUPER_CACHES", "").split()
MAX_ARCHIVES = 3
# Every run receives a copy of the whole cache, so older archives are retained only up to this total size.
MAX_TOTAL_BYTES = 2**30
# Environments larger than this are not cached.
MAX_ENVIRONMENT_BYTES = 12 * 2**30
MAX_UNUSED_DOWNLOAD_BYTES = 2**28
MANIFEST_VERSION = 2
# Describes the environment that is in place, which the next run on a kept machine finds.
INSTALLED_MANIFEST = ENVIRONMENT_DIR / "installed.json"


def cache_files_newest_first(pattern: str) -> list[Path]:
    return sorted(CACHE_DIR.glob(pattern), key=os.path.getmtime, reverse=True) if IS_CACHE_ENABLED else []


def extract(archive: Path, *folders: Path) -> bool:
    if command_succeeds("tar", "-xof", archive, "-C", INSTALLER_DIR, *(folder.name for folder in folders)):
        return True
    for folder in folders:
        shutil.rmtree(folder, ignore_errors=True)
    return False


def read_manifest(path: Path) -> dict:
    """Returns an empty manifest if the file is missing, damaged or from another release."""
    with suppress(OSError, ValueError, KeyError, TypeError):
        manifest = json.loads(path.read_text())
        if manifest["version"] == MANIFEST_VERSION:
            return {**manifest, "path": path}
    return {}


def write_manifest(path: Path, manifest: dict) -> None:
    path.write_text(json.dumps({**manifest, "version": MANIFEST_VERSION}))


def mark_installed(manifest: dict, is_complete: bool) -> None:
    if is_complete:
        write_manifest(INSTALLED_MANIFEST, manifest)
    else:
        INSTALLED_MANIFEST.unlink(missing_ok=True)


def find(key: str, rebuild: str | None) -> dict | None:
    """Returns the manifest of the newest environment with this key.

    `rebuild` is the random token of a run that asked for a fresh environment. Only an archive saved with that
    token is accepted, so the run builds once and reuses the result when it restarts.
    """
    manifests = map(read_manifest, [INSTALLED_MANIFEST, *cache_files_newest_first(f"{key}-*.json")])
    return next((one for one in manifests if one.get("key") == key and rebuild in (None, one["rebuild"])), None)


def installed_at() -> float:
    """Returns when the environment in place was completed. On a new machine, that lies in the future."""
    return INSTALLED_MANIFEST.stat().st_mtime if INSTALLED_MANIFEST.exists() else float("inf")


def remove_installed() -> None:
    sources.remove_products(read_manifest(INSTALLED_MANIFEST).get("sources"))
    INSTALLED_MANIFEST.unlink(missing_ok=True)
    for folder in (ENVIRONMENT_DIR, DOWNLOADS_DIR):
        shutil.rmtree(folder, ignore_errors=True)


def restore(manifest: dict, with_downloads: bool) -> bool:
    path = manifest.pop("path")
    if path == INSTALLED_MANIFEST:
        return True
    remove_installed()
    is_extracted = extract(path.with_suffix(".tar"), ENVIRONMENT_DIR, *([DOWNLOADS_DIR] if with_downloads else []))
    mark_installed(manifest, is_extracted)
    return is_extracted


def start_afresh(image_key: str | None) -> dict[str, str]:
    """Empties the environment, and seeds the download cache from the newest archive for this image, if any.

    Returns the versions of that archive's packages.
    """
    remove_installed()
    versions = {}
    for archive in cache_files_newest_first(f"{image_key}-*.tar")[:1] if image_key else []:
        # Extract the environment too, because the archived downloads are hard links to its files.
        extract(archive, ENVIRONMENT_DIR, DOWNLOADS_DIR)
        shutil.rmtree(ENVIRONMENT_DIR, ignore_errors=True)
        versions = read_manifest(archive.with_suffix(".json")).get("versions", {})
    ENVIRONMENT_DIR.mkdir()
    if not versions:
        remove_cached_builds()
    return versions


def uv_cache() -> Path:
    return DOWNLOADS_DIR / "uv" if IS_CACHE_ENABLED else Path(os.environ.get("UV_CACHE_DIR", Path.home() / ".cache/uv"))


def remove_cached_builds(only_local: bool = False) -> None:
    for builds in sources.glob_all(uv_cache(), ["sdists-*/path", "sdists-*/editable"] if only_local else ["sdists-*"]):
        shutil.rmtree(builds, ignore_errors=True)


def use_downloads(build_key: str, is_fresh: bool) -> bool:
    """Points the package managers at the download cache, and returns whether its builds may be reused."""
    DOWNLOADS_DIR.mkdir(exist_ok=True)
    if IS_CACHE_ENABLED or is_fresh:
        os.environ.update(UV_CACHE_DIR=str(DOWNLOADS_DIR / "uv"), UV_LINK_MODE="hardlink")
        os.environ["CONDA_PKGS_DIRS"] = str(DOWNLOADS_DIR / "conda")
    if is_fresh:
        os.environ["PIP_NO_CACHE_DIR"] = "1"
    marker = DOWNLOADS_DIR / "build-key"
    is_reusable = marker.exists() and marker.read_text() == build_key
    # uv would reuse the build of a local folder until its setup.py changes, whatever else has.
    remove_cached_builds(only_local=is_reusable)
    marker.write_text(build_key)
    return is_reusable


def save(manifest: dict, is_complete: bool) -> None:
    """Archives the environment for later runs.

    Caching is optional, so a failure here does not fail the setup. Only the first worker saves, because the
    provider retains only that worker's cache. An incomplete environment gets no manifest, so later runs reuse
    its downloads but never restore it.
    """
    if not IS_CACHE_ENABLED or os.environ.get("PET_NODE_RANK", "0") != "0":
        return
    key = manifest["key"]
    archive = CACHE_DIR / f"{key}-{time.time_ns()}.tar"
    temporary = CACHE_DIR.with_name(".draft")
    with suppress(CommandError, OSError):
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
            if count > MAX_ARCHIVES or size > MAX_TOTAL_BYTES or older.name.startswith(key):
                older.with_suffix(".json").unlink(missing_ok=True)
                older.unlink()
        run("tar", "-cf", temporary, "-C", INSTALLER_DIR, ENVIRONMENT_DIR.name, DOWNLOADS_DIR.name)
        temporary.rename(archive)
        if is_complete:
            write_manifest(archive.with_suffix(".json"), manifest)
    temporary.unlink(missing_ok=True)
