"""The entry point of `dekuper-install`, which installs a project's packages in a pod or restores them from cache."""

from __future__ import annotations

import argparse
import shutil
import sys
import time

import archives
import sources
from environment import DOWNLOADS_DIR, ENVIRONMENT_DIR, INSTALLER_DIR, Environment, remove_user_site_hook
from process import CommandError, log_line
from recipes import build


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
    for name in ["extra", "group", "skip", "local", "imports", "package", "tool", "https"]:
        parser.add_argument(f"--{name}", action="append", default=[])
    for name in ["poetry", "own-torch", "no-dev", "no-index", "for-run", "no-project-install"]:
        parser.add_argument(f"--{name}", action="store_true")
    options = parser.parse_args()
    if (options.uv_sync or options.poetry) and not options.project:
        parser.error("--uv-sync and --poetry need --project")
    return options


def main() -> None:
    options = parse_arguments()
    started_at = time.time()
    remove_user_site_hook()
    for folder in (ENVIRONMENT_DIR, DOWNLOADS_DIR):
        shutil.rmtree(folder, ignore_errors=True)
    key = archives.cache_key(options)
    if archives.restore(key, options.rebuild):
        environment = Environment.load()
        outcome = "Restored the installed packages"
        for note in environment.notes:
            log_line(note)
    else:
        log_line("Installing packages...")
        archives.prepare_downloads(is_fresh=bool(options.rebuild))
        builds = sources.BuildTracker([*options.local, *filter(None, [options.project])])
        try:
            environment = build(options)
        finally:
            builds.remove_build_leftovers()
        environment.store()
        archives.save(key, options.rebuild, environment, builds)
        shutil.rmtree(DOWNLOADS_DIR, ignore_errors=True)
        count = len(environment.installed_packages())
        outcome = f"Installed {count} package{'' if count == 1 else 's'}"
    environment.activate(INSTALLER_DIR / "bin" / "dekuper-activate")
    log_line(f"{outcome} in {time.time() - started_at:.1f} s.")


try:
    main()
except CommandError as failure:
    sys.exit(failure.output_tail())
except OSError as error:
    sys.exit(f"dekuper-install: {error}")
