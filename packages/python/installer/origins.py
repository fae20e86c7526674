"""Reads from an installed package's metadata where it came from and how it was built."""

from __future__ import annotations

import json
import re
from importlib.metadata import Distribution
from pathlib import Path

from local_paths import path_in
from process import CommandError, run


def installer_of(package: Distribution) -> str:
    return (package.read_text("INSTALLER") or "").strip()


def origin_of(package: Distribution) -> dict:
    """Returns the URL or folder of a package that came from no index. conda's packages name their build folder."""
    return {} if installer_of(package) == "conda" else json.loads(package.read_text("direct_url.json") or "{}")


def local_source_folder(package: Distribution) -> Path | None:
    origin = origin_of(package)
    folder = Path(path_in(origin["url"])).resolve() if "dir_info" in origin else None
    return folder if folder and folder.is_dir() else None


def is_compiled(package: Distribution) -> bool:
    return bool(re.search(r"\.so[.\d]*,", package.read_text("RECORD") or ""))


def may_be_built_here(package: Distribution) -> bool:
    """Returns whether a package may have been built from source. Only uv records that; pip leaves no trace."""
    wheel, origin = package.read_text("WHEEL") or "", origin_of(package)
    return (
        package.read_text("uv_build.json") is not None
        or "vcs_info" in origin
        or ("archive_info" in origin and not re.search(r"\.whl\b", origin["url"]))
        or (installer_of(package) == "pip" and package.metadata["Name"] not in ("pip", "setuptools"))
        # PyPI accepts only manylinux wheels, whereas a local build has the plain tag. So has torch's `+cu118`.
        or (installer_of(package) != "conda" and "+" not in package.version and "-linux_" in wheel)
    )


def is_floating(package: Distribution) -> bool:
    """Returns whether a package's URL can get new content, as that of a branch or of its archive can."""
    origin = origin_of(package)
    if vcs := origin.get("vcs_info"):
        return not vcs["commit_id"].startswith(vcs.get("requested_revision") or "HEAD")
    url = origin.get("url", "")
    return url.startswith("http") and not re.search(rf"\.whl\b|[0-9a-f]{{40}}|{re.escape(package.version)}", url)


def may_have_moved(origin: dict) -> bool:
    vcs = origin.get("vcs_info")
    if not vcs:
        return True
    revision = vcs.get("requested_revision") or "HEAD"
    try:
        listed = run("git", "ls-remote", origin["url"], revision, revision + "^{}", env={"GIT_TERMINAL_PROMPT": "0"})
    except (CommandError, OSError):
        return True
    return vcs["commit_id"] not in listed


def origin_of_clone(package: Distribution) -> dict:
    """Returns the branch that an editable Git requirement follows, or nothing if it names a tag or a commit."""
    folder = local_source_folder(package) or "."
    try:
        commit, branch = run("git", "rev-parse", "HEAD", "--abbrev-ref", "HEAD", cwd=folder).split()[-2:]
        url = run("git", "config", "remote.origin.url", cwd=folder).strip()
    except (CommandError, OSError):
        return {}
    return {} if branch == "HEAD" else {"url": url, "vcs_info": {"commit_id": commit, "requested_revision": branch}}
