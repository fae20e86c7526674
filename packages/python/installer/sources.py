"""Records which uploaded files a build has used and made, so that a later run can tell whether it is current.

A file that the build opened counts with its content. Nothing reports which others it has merely looked up, so every
name in the upload counts, for globs and existence tests. That leaves sizes and dates, which tools like make compare.
They count in the folders of a pure build. Compiling can take many minutes, so there they count only for files that
look like prerequisites, and the log says so if another file was edited.

A build that could not be observed is never current.
"""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import stat
from collections.abc import Iterable
from pathlib import Path

from environment import ENVIRONMENT_DIR
from local_paths import is_uploaded
from task import INSTALLER_DIR, RECORD, ROOT
from watcher import Watcher

# Listing a larger upload is slow, and watching it could use up the watches that the pod's agent needs.
MAX_FILES = 200_000
MAX_FOLDERS = 5000
MAX_BUILD_SCRIPT_BYTES = 2**20
# The pod's agent, Python and the installer write these.
UNTRACKED_FOLDERS = {".cache", ".dekuper-inherited", ".dekuper-restore", ".venv", "__pycache__"}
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


def visible(record: dict, listing: dict[str, os.stat_result]) -> list[tuple[str, os.stat_result]]:
    return sorted(item for item in listing.items() if item[0] not in record["products"] and "/.git/" not in item[0])


def likely_prerequisites(opened: list[str], listing: Iterable[str]) -> list[str]:
    """Returns the files that a build may have skipped only because their uploaded output was up to date.

    These are the ones that a build script names, and those named like an output, as `fast.pyx` is like `fast.c`.
    """

    def stem(path: str) -> str:
        return os.path.basename(path).partition(".")[0]

    files = list(filter(os.path.isfile, opened))
    outputs = [path for path in listing if path.endswith((".o", ".so"))]
    stems = {stem(path) for path in files + outputs} - {"", "__init__"}
    words = set()
    for path in files:
        # A README and a package's list of files name every script.
        if os.path.getsize(path) <= MAX_BUILD_SCRIPT_BYTES and not re.search(r"\.(md|rst)$|\.(git|egg-info)/", path):
            words.update(re.findall(r"[\w.+-]+", Path(path).read_text("utf-8", "replace")))
    return sorted(path for path in listing if stem(path) in stems or os.path.basename(path) in words)


def fingerprint(record: dict, listing: dict[str, os.stat_result]) -> str:
    opened, prerequisites = set(record["opened"]), set(record["prerequisites"])
    packages = tuple(f"{folder}/" for folder in record["folders"])
    entries = []
    for path, info in visible(record, listing):
        is_nearby = path.startswith(packages) or os.path.dirname(path) in opened
        may_be_compared = path in prerequisites or (is_nearby and not record["is_compiled"])
        has_date = stat.S_ISREG(info.st_mode) and may_be_compared and path not in opened
        target = stat.S_ISLNK(info.st_mode) and os.readlink(path)
        entries.append((path, target, info.st_mode & stat.S_IXUSR, has_date and (info.st_size, int(info.st_mtime))))
    return hash_files(opened, entries)


def hash_dates(record: dict, listing: dict[str, os.stat_result]) -> str:
    opened = set(record["opened"])
    files = [info for path, info in visible(record, listing) if stat.S_ISREG(info.st_mode) and path not in opened]
    return hash_files([], [(info.st_size, int(info.st_mtime)) for info in files])


def has_unread_changes(record: dict) -> bool:
    """Returns whether files have changed in a way that `is_current` lets pass."""
    return bool(record["folders"]) and hash_dates(record, list_upload()) != record["dates"]


def is_current(record: dict | None, installed_at: float) -> bool:
    """Returns whether a recorded build would find the same files now, and no other file in a product's place."""
    if record is None:
        return False
    listing = list_upload() if record["folders"] else {}
    if record["is_compiled"]:
        listing = without_earlier_output(record, listing, installed_at)
    return fingerprint(record, listing) == record["digest"] and all(
        hash_files([path]) == digest for path, digest in record["products"].items() if os.path.lexists(path)
    )


def without_earlier_output(record: dict, listing: dict[str, os.stat_result], since: float) -> dict[str, os.stat_result]:
    """Omits what commands have written on a kept machine, unless it lies beside a source of the same type.

    Unlike an upload, such a file has never had its date set.
    """

    def kind(path: str) -> tuple[str, str]:
        return os.path.dirname(path), os.path.splitext(path)[1]

    folders = set(record["subfolders"])
    source_kinds = {kind(path) for path in record["opened"] if path not in folders and kind(path)[1]}
    setup_started_at = RECORD.stat().st_mtime
    return {
        path: info
        for path, info in listing.items()
        if path in folders
        or kind(path) in source_kinds
        or not since < info.st_mtime == info.st_ctime < setup_started_at
    }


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
        record["prerequisites"] = likely_prerequisites(used, after)
        record["subfolders"] = sorted(path for path, info in visible(record, after) if stat.S_ISDIR(info.st_mode))
        return {**record, "digest": fingerprint(record, after), "dates": hash_dates(record, after)}
