"""Shows Debian's Python packages to uv, which looks only into the folder that it installs to.

Each gets a copy of its metadata there. An upgrade removes that copy, and the new version then hides Debian's.
"""

import re
import sysconfig
from importlib.metadata import distributions
from pathlib import Path

site = Path(sysconfig.get_path("purelib"))
for package in distributions(path=["/usr/lib/python3/dist-packages"]):
    name = re.sub(r"[-_.]+", "_", package.name).lower()
    if any(distributions(name=name, path=[str(site)])):
        continue
    folder = site / f"{name}-{package.version}.dist-info"
    folder.mkdir()
    metadata = package.read_text("METADATA") or package.read_text("PKG-INFO") or ""
    # apt has installed what it needs, sometimes in other versions than its authors ask for.
    files = {"METADATA": re.sub(r"(?m)^Requires-Dist:(?!.*extra ==).*\n", "", metadata)}
    for kept in ("entry_points.txt", "top_level.txt", "WHEEL"):
        if text := package.read_text(kept):
            files[kept] = text
    files["RECORD"] = "".join(f"{folder.name}/{file},,\n" for file in [*files, "RECORD"])
    for file, text in files.items():
        (folder / file).write_text(text)
