"""Records which uploaded files a build has used and made, so that a later run can tell whether it is current.

No input is guessed from its name. A file that the build opened counts with its content. The other files of the
local packages count with their size and date, which is all that a tool like make looks at. Compiling can take
many minutes, so after a build that compiled code, those others count only with their names.

A build that could not be observed is never current.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import stat
from collections.abc import Iterable
from pathlib import Path

from environment import ENVIRONMENT_DIR
from local_paths import is_uploaded
from task import INSTALLER_DIR, ROOT
from watcher import Watcher

# Listing a larger upload is slow, and watching it could use up the watches that the pod's agent needs.
MAX_FILES = 200_000
MAX_FOLDERS = 5000
# The pod's agent, Python and the installer write these.
UNTRACKED_FOLDERS = {".cache", ".venv", "__pycache__"}
BUILD_LEFTOVER_GLOBS = ("build", ".eggs", "*.egg-info", "*/*.egg-info")
PRODUCTS_DIR = ENVIRONMENT_DIR / "products"


def glob_all(folder: Path, patterns: Iterable[str]) -> set[Path]:
    return {path for pattern in patterns for path in folder.glob(pattern)}


def hash_files(files: Iterable[str | Path], *extra_inputs: object) -> str:
    digest = hashlib.sha256(repr(extra_inputs).encode())
    for path in sorted(map(str, filter(os.path.isfile, files))):
        digest.update(repr((os.path.basename(path), os.path.getsize(path))).encode())
        with open(path, "rb") as file:
            while block := file.read(2**20):
                digest.update(block)
    return digest.hexdigest()[:24]


def list_upload() -> dict[str, os.stat_result]:
    """Returns every file, symlink and folder of the working folder, or nothing if there are too many."""
    found = {str(ROOT): ROOT.stat()}
    folders = [str(ROOT)]
    try:
        for folder in folders:
            for entry in os.scandir(folder):
                if len(found) > MAX_FILES or len(folders) > MAX_FOLDERS:
                    return {}
                if entry.name not in UNTRACKED_FOLDERS and entry.path != str(INSTALLER_DIR):
                    found[entry.path] = entry.stat(follow_symlinks=False)
                    if entry.is_dir(follow_symlinks=False):
                        folders.append(entry.path)
    except OSError:
        return {}
    return found


def fingerprint(record: dict, listing: dict[str, os.stat_result]) -> str:
    opened, products = set(record["opened"]), set(record["products"])
    packages = tuple(f"{folder}/" for folder in record["folders"])
    visible = []
    for path, info in sorted(listing.items()):
        is_nearby = path.startswith(packages) or os.path.dirname(path) in opened
        if is_nearby and path not in products and not stat.S_ISDIR(info.st_mode) and "/.git/" not in path:
            has_date = stat.S_ISREG(info.st_mode) and not record["is_compiled"] and path not in opened
            target = stat.S_ISLNK(info.st_mode) and os.readlink(path)
            visible.append((path, target, has_date and (info.st_size, int(info.st_mtime))))
    return hash_files(opened, visible)


def is_current(record: dict | None, installed_at: float) -> bool:
    """Returns whether a recorded build would find the same files now, and no other file in a product's place."""
    if record is None:
        return False
    listing = list_upload() if record["folders"] else {}
    if record["is_compiled"]:
        # On a kept machine, ignore the output of earlier commands. Unlike an upload, it has never had its date set.
        listing = {path: one for path, one in listing.items() if not one.st_mtime == one.st_ctime > installed_at}
    return fingerprint(record, listing) == record["digest"] and all(
        hash_files([path]) == digest for path, digest in record["products"].items() if os.path.lexists(path)
    )


def copy_missing(source: Path, target: Path) -> None:
    if os.path.lexists(target):
        return
    target.parent.mkdir(parents=True, exist_ok=True)
    if source.is_dir() and not source.is_symlink():
        target.mkdir()
    else:
        shutil.copy2(source, target, follow_symlinks=False)


def restore_products(record: dict) -> None:
    """Puts back the files that the build has generated. It never replaces an uploaded file."""
    for path in map(Path, record["products"]):
        copy_missing(PRODUCTS_DIR / path.relative_to(ROOT), path)


def remove_products(record: dict | None) -> None:
    """Deletes what an earlier build on this machine has generated, unless an upload has replaced it since."""
    for path, digest in (record["products"] if record else {}).items():
        copy = PRODUCTS_DIR / Path(path).relative_to(ROOT)
        has_same_date = os.path.isfile(path) and copy.is_file() and os.path.getmtime(path) == os.path.getmtime(copy)
        if has_same_date and hash_files([path]) == digest:
            os.remove(path)


class BuildTracker:
    """Observes an installation, for as long as it is used as a context manager."""

    def __init__(self, folders: list[str]) -> None:
        self.folders = {Path(folder).resolve() for folder in folders}

    def __enter__(self) -> None:
        self.preexisting_leftovers = self.find_build_leftovers()
        self.before = list_upload()
        self.watcher = Watcher(path for path, info in self.before.items() if stat.S_ISDIR(info.st_mode))

    def __exit__(self, *_: object) -> None:
        self.opened = self.watcher.stop()
        # Delete the temporary folders of builds, so that they do not end up in the task's result.
        for path in self.find_build_leftovers() - self.preexisting_leftovers:
            shutil.rmtree(path, ignore_errors=True)

    def find_build_leftovers(self) -> set[Path]:
        return {path for folder in self.folders for path in glob_all(folder, BUILD_LEFTOVER_GLOBS)}

    def record(self, built: set[Path], is_compiled: bool) -> dict | None:
        """Saves the products of the packages in the `built` folders, and returns the record for `is_current`."""
        after = list_upload() if built else {}
        is_observed = self.opened and after and all(map(is_uploaded, built))
        if built and not is_observed:
            return None
        products = sorted(after.keys() - self.before.keys())
        shutil.rmtree(PRODUCTS_DIR, ignore_errors=True)
        for path in map(Path, products):
            copy_missing(path, PRODUCTS_DIR / path.relative_to(ROOT))
        # An uploaded file that the build has rewritten counts with its new content. So the build is current only
        # if the user uploads what it would write.
        used = [
            path
            for path in after.keys() & self.before.keys()
            if path in (self.opened or ()) or after[path].st_ctime_ns != self.before[path].st_ctime_ns
        ]
        record = {
            "folders": sorted(map(str, built)),
            "opened": sorted(used),
            "products": {path: hash_files([path]) for path in products},
            "is_compiled": is_compiled or any(path.endswith(".so") for path in products),
        }
        return {**record, "digest": fingerprint(record, after)}
