"""Builds three test wheels: a new package, an upgrade of a Debian package, and an upgrade of a pip package."""

from pathlib import Path
from zipfile import ZipFile

Path("wheels").mkdir()
for name, version in (("tinyloss", "1.0"), ("tqdm", "99"), ("huggingface_hub", "99")):
    dist_info = f"{name}-{version}.dist-info"
    files = {
        f"{name}/__init__.py": f"VALUE = {0.25 if name == 'tinyloss' else version}\n",
        f"{dist_info}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n",
        f"{dist_info}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    }
    files[f"{dist_info}/RECORD"] = "".join(f"{path},,\n" for path in files)
    with ZipFile(f"wheels/{name}-{version}-py3-none-any.whl", "w") as wheel:
        for path, text in files.items():
            wheel.writestr(path, text)
