"""Keeps installed environments in the folder that the provider caches for the project.

Each is one tar file, which the command cannot change by installing more. It has the downloads too, for when the
requirements change. They are hard links to the installed files, and so take no room.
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
from environment import BASE, DOWNLOADS, ROOT, Environment, image_packages
from process import Failure, read_text, run, succeeds
from project import inline_dependencies
from requirements import read_groups

FOLDER = Path(os.environ.get("DEKUPER_ROOT", "/"), "dekuper", "cache", "environment")
IS_CACHED = "environment" in os.environ.get("DEKUPER_CACHES", "").split()
# Each run gets all archives, so older ones stay only while they are small.
MAX_ARCHIVES, MAX_OLDER_BYTES = 3, 2**30
MAX_BYTES, MAX_UNUSED_BYTES = 12 * 2**30, 2**28
BUILD_VARIABLES = re.compile(r"^(PIP|UV|CONDA|MAMBA|POETRY|CMAKE)_|CUDA_(ARCH|HOME)|FORCE_CUDA|FLAGS$")


def image_key() -> str:
    # A local market gives GPU tasks another build of torch under the same image name.
    torch = image_packages().get("torch")
    build = [torch.version, torch.requires] if torch else None
    return sources.digest_of([], read_text(BASE / "image"), os.uname().machine, build)[:8]


def key_of(options: Namespace) -> str:
    lists = list(options.requirement)
    files = set((BASE / "program").glob("*.py"))
    if options.conda:
        files.add(Path(options.conda))
        included = re.findall(r"- (?:-r|--requirement)[ =]*(?:file:)?(\S+)", read_text(options.conda))
        lists += filter(os.path.isfile, (os.path.join(os.path.dirname(options.conda), one) for one in included))
    for folder in filter(None, [options.project, options.uv_sync]):
        files |= sources.matching(Path(folder), [*sources.PACKAGE_FILES, "*.lock", "uv.toml"])
    files.update(map(Path, options.local))
    groups = read_groups(lists)
    return sources.digest_of(
        files.union(*(group.files for group in groups)),
        {**vars(options), "rebuild": None, "script": options.script and inline_dependencies(options.script)},
        [os.path.expandvars(line) for group in groups for line in [*group.options, *group.lines]],
        sorted(item for item in os.environ.items() if BUILD_VARIABLES.search(item[0])),
        gpu_models(),
    )


def gpu_models() -> list[str]:
    """Extensions are compiled for the GPUs that they find."""
    files = Path("/proc/driver/nvidia/gpus").glob("*/information")
    return sorted({read_text(file).partition("\n")[0] for file in files})


def newest_first(pattern: str) -> list[Path]:
    return sorted(FOLDER.glob(pattern), key=os.path.getmtime, reverse=True) if IS_CACHED else []


def extract(archive: Path, *folders: Path) -> bool:
    if succeeds("tar", "-xof", archive, "-C", BASE, *(folder.name for folder in folders)):
        return True
    for folder in folders:
        shutil.rmtree(folder, ignore_errors=True)
    return False


def restore(key: str, rebuild: str | None) -> bool:
    """With `rebuild`, only an environment that was built for that word will do: a restart then builds no third."""
    for path in newest_first(f"{image_key()}-{key}-*.json"):
        with suppress(ValueError, KeyError):
            manifest = json.loads(path.read_text())
            is_wanted = rebuild in (None, manifest["rebuild"]) and sources.is_current(manifest)
            if is_wanted and extract(path.with_suffix(".tar"), ROOT):
                copy_files(manifest["products"], ROOT / "products", Path())
                return True
    return False


def copy_files(names: list[str], source: Path, target: Path) -> None:
    for name in names:
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        (target / name).unlink(missing_ok=True)
        shutil.copy2(source / name, target / name, follow_symlinks=False)


def prepare_downloads(is_fresh: bool) -> None:
    for archive in [] if is_fresh else newest_first(f"{image_key()}-*.tar")[:1]:
        extract(archive, ROOT, DOWNLOADS)
        shutil.rmtree(ROOT, ignore_errors=True)
    for folder in (ROOT, DOWNLOADS):
        folder.mkdir(exist_ok=True)
    if IS_CACHED or is_fresh:
        os.environ.update(UV_CACHE_DIR=str(DOWNLOADS / "uv"), UV_LINK_MODE="hardlink")
        os.environ["CONDA_PKGS_DIRS"] = str(DOWNLOADS / "conda")
    if is_fresh:
        os.environ["PIP_NO_CACHE_DIR"] = "1"
    # uv would reuse its build of a local folder as long as setup.py is the same.
    cache = Path(os.environ.get("UV_CACHE_DIR") or Path.home() / ".cache" / "uv")
    for builds in sources.matching(cache, ("sdists-*/path", "sdists-*/editable")):
        shutil.rmtree(builds, ignore_errors=True)


def save(key: str, rebuild: str | None, environment: Environment, builds: sources.Builds) -> None:
    """The provider copies only the first worker's cache. An archive without a manifest serves only as downloads."""
    if not IS_CACHED or os.environ.get("PET_NODE_RANK", "0") != "0":
        return
    archive, draft = FOLDER / f"{image_key()}-{key}-{time.time_ns()}.tar", FOLDER.with_name(".draft")
    with suppress(Failure, OSError):
        manifest = {**builds.describe(environment), "rebuild": rebuild}
        copy_files(manifest["products"], Path(), ROOT / "products")
        size, unused = (int(line.split()[0]) * 1024 for line in run("du", "-sk", ROOT, DOWNLOADS).splitlines())
        if size > MAX_BYTES:
            return
        if unused > MAX_UNUSED_BYTES + size / 4:
            shutil.rmtree(DOWNLOADS)
            DOWNLOADS.mkdir()
        for count, older in enumerate(newest_first("*.tar"), 2):
            size += older.stat().st_size
            if count > MAX_ARCHIVES or size > MAX_OLDER_BYTES or older.name.startswith(f"{image_key()}-{key}"):
                older.with_suffix(".json").unlink(missing_ok=True)
                older.unlink()
        run("tar", "-cf", draft, "-C", BASE, ROOT.name, DOWNLOADS.name)
        draft.rename(archive)
        if environment.is_complete:
            archive.with_suffix(".json").write_text(json.dumps(manifest))
    draft.unlink(missing_ok=True)
