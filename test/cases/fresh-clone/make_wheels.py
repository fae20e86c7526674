"""Writes a new package, and upgrades of one that Debian has installed and one that pip has."""

from pathlib import Path
from zipfile import ZipFile

Path("wheels").mkdir()
for name, version in (("tinyloss", "1.0"), ("tqdm", "99"), ("huggingface_hub", "99")):
    about = f"{name}-{version}.dist-info"
    files = {
        f"{name}/__init__.py": f"VALUE = {0.25 if name == 'tinyloss' else version}\n",
        f"{about}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n",
        f"{about}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    }
    files[f"{about}/RECORD"] = "".join(f"{path},,\n" for path in files)
    with ZipFile(f"wheels/{name}-{version}-py3-none-any.whl", "w") as wheel:
        for path, text in files.items():
            wheel.writestr(path, text)
