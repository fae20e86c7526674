"""Installs conda-forge's build of llama.cpp, which has its makers' converter. Later builds lack that script."""

import asyncio
import os
from pathlib import Path

BUILD = "8646"
# Outside the folders that are saved.
PREFIX = Path(os.environ.get("LLAMA_CPP", "/var/tmp/llama.cpp"))


async def install() -> None:
    import rattler

    found = await rattler.solve(
        ["conda-forge"],
        [f"llama.cpp =={BUILD} cpu*"],
        gateway=rattler.Gateway(cache_dir=f"{PREFIX}-index"),
        virtual_packages=rattler.VirtualPackage.detect(),
    )
    await rattler.install(found, PREFIX, cache_dir=Path(f"{PREFIX}-packages"), show_progress=False)


if __name__ == "__main__":
    asyncio.run(install())
    print(f"Installed llama.cpp b{BUILD}.", flush=True)
    os._exit(0)  # Rattler's threads can crash Python during a normal shutdown.
