"""`dekuper-install`: installs a project's packages in a pod, or restores them from the provider's cache."""

from __future__ import annotations

import argparse
import shutil
import sys
import time

import archives
import sources
from environment import BASE, DOWNLOADS, ROOT, Environment, remove_user_link
from process import Failure, say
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
    options, began = parse_arguments(), time.time()
    remove_user_link()
    for folder in (ROOT, DOWNLOADS):
        shutil.rmtree(folder, ignore_errors=True)
    key = archives.key_of(options)
    if archives.restore(key, options.rebuild):
        environment, outcome = Environment.load(), "Restored the installed packages"
        for note in environment.notes:
            say(note)
    else:
        say("Installing packages...")
        archives.prepare_downloads(is_fresh=bool(options.rebuild))
        builds = sources.Builds([*options.local, *filter(None, [options.project])])
        try:
            environment = build(options)
        finally:
            builds.remove_scratch()
        environment.store()
        archives.save(key, options.rebuild, environment, builds)
        shutil.rmtree(DOWNLOADS, ignore_errors=True)
        count = len(environment.installed())
        outcome = f"Installed {count} package{'' if count == 1 else 's'}"
    environment.activate(BASE / "bin" / "dekuper-activate")
    say(f"{outcome} in {time.time() - began:.1f} s.")


try:
    main()
except Failure as failure:
    sys.exit(failure.report())
except OSError as error:
    sys.exit(f"dekuper-install: {error}")
