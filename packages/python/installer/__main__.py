"""The entry point of `dekuper-install`, which installs a project's packages in a pod or restores them from cache."""

from __future__ import annotations

import argparse
import os
import shutil
import signal
import sys
import time

from environment import DOWNLOADS_DIR, remove_user_site_hook
from installation import Installation
from local_paths import moved_paths
from process import CommandError, log_line
from requirements import normalize_name
from task import INSTALLER_DIR, ROOT


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="dekuper-install", allow_abbrev=False)
    parser.add_argument("-r", "--requirement", action="append", default=[])
    for name in [
        "script",
        "project",
        "uv-sync",
        "conda",
        "name",
        "python",
        "fallback-python",
        "only-binary",
        "rebuild",
    ]:
        parser.add_argument(f"--{name}")
    for name in ["extra", "group", "skip", "local", "imports", "package", "tool", "https", "source", "moved"]:
        parser.add_argument(f"--{name}", action="append", default=[])
    parser.add_argument("--with", dest="additions", action="append", default=[])
    parser.add_argument("--image-torch", action="store_true")
    for name in ["poetry", "own-torch", "no-dev", "no-index", "for-run", "no-project-install", "frozen", "on-top"]:
        parser.add_argument(f"--{name}", action="store_true")
    options = parser.parse_args()
    if (options.uv_sync or options.poetry) and not options.project:
        parser.error("--uv-sync and --poetry need --project")
    # Both lift the project's pins on torch. Only `--image-torch` rules out another Python and torch.
    options.frees_torch = options.image_torch or "torch" in map(normalize_name, options.additions)
    if options.frees_torch:
        options.own_torch = False
    if options.image_torch:
        options.python = None
    return options


def main() -> None:
    options = parse_arguments()
    started_at = time.time()
    remove_user_site_hook()
    if options.on_top:
        os.chdir(ROOT)
    moved_paths.update(pair.rsplit("=", 1) for pair in options.moved)
    options.local += [str(ROOT / pair.partition("=")[2]) for pair in options.source]
    installation = Installation(options)
    if environment := installation.restore():
        outcome = "Restored the installed packages"
    else:
        environment = installation.install()
        count = len(environment.installed_packages())
        outcome = f"Installed {count} package{'' if count == 1 else 's'}"
    shutil.rmtree(DOWNLOADS_DIR, ignore_errors=True)
    environment.activate(INSTALLER_DIR / "bin" / "dekuper-activate")
    log_line(f"{outcome} in {time.time() - started_at:.1f} s.")


try:
    main()
except CommandError as failure:
    sys.exit(failure.output_tail())
except KeyboardInterrupt:
    log_line("The installation was interrupted.")
    # Dying of the signal ends the calling shell too.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.raise_signal(signal.SIGINT)
except OSError as error:
    sys.exit(f"dekuper-install: {error}")
