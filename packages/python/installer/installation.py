"""Restores, updates or builds the environment, so that it equals a fresh one apart from newer releases.

An environment is looked up by what was to be resolved. Some of its packages may be stale all the same: local
ones whose files have changed, those built from source under other conditions, and those whose branch has moved.
They are removed, and the recipe runs again in the restored environment. If that fails, or if their requirements
have changed, everything is installed afresh.
"""

from __future__ import annotations

import os
import time
from argparse import Namespace
from pathlib import Path

import archives
import cache_keys
import origins
import sources
from environment import Environment
from local_paths import relocated_package_files
from process import CommandError, log_line
from recipes import build, prepare_tools
from tools import find_uv

DAY_SECONDS = 86_400


class Installation:
    def __init__(self, options: Namespace) -> None:
        self.options = options
        self.key = f"{cache_keys.image_key()}-{cache_keys.resolution_key(options)}"
        self.build_key = cache_keys.build_key()
        self.folders = list(filter(None, [options.project, options.uv_sync, *options.local]))

    def restore(self) -> Environment | None:
        """Returns the cached environment after bringing it up to date, or None if a new one is needed."""
        manifest = archives.find(self.key, self.options.rebuild)
        if manifest is None:
            return None
        has_same_conditions = manifest["build_key"] == self.build_key
        stale = set() if has_same_conditions else set(manifest["built"])
        are_sources_current = sources.is_current(manifest["sources"], archives.installed_at())
        is_current = are_sources_current and not stale and (has_same_conditions or not manifest["sources"]["folders"])
        if not archives.restore(manifest, with_downloads=not is_current or bool(manifest["floating"])):
            return None
        environment = Environment.load()
        variables = dict(os.environ)
        try:
            prepare_tools(self.options)
            moved = {name for name, origin in manifest["floating"].items() if origins.may_have_moved(origin)}
            if is_current and not moved:
                sources.restore_products(manifest["sources"])
                if sources.has_unread_changes(manifest["sources"]):
                    log_line("Reusing your build, which opened no changed file. --rebuild repeats it.")
                for note in environment.notes:
                    log_line(note)
            elif not self.update(environment, manifest, stale | moved | set(manifest["local"])):
                return None
        except CommandError:
            # A fresh installation either succeeds, or reports the same error.
            return None
        finally:
            os.environ.clear()
            os.environ.update(variables)
        if days := int(time.time() - manifest["resolved_at"]) // DAY_SECONDS:
            log_line(f"These versions were chosen {days} day{'' if days == 1 else 's'} ago. --rebuild updates them.")
        return environment

    def update(self, environment: Environment, before: dict, stale: set[str]) -> bool:
        """Installs the stale packages again, and returns whether the others are still the right ones."""
        log_line(f"Rebuilding {', '.join(sorted(stale)) or 'the project'}...")
        archives.use_downloads(self.build_key, is_fresh=False)
        after = self.reinstall(environment, before, stale)
        if after["requires"] != before["requires"] or after["local"] != before["local"]:
            sources.remove_products(after["sources"])
            return False
        for note in before["notes"]:
            log_line(note)
        after["resolved_at"] = before["resolved_at"]
        # Writing the archive takes longer than building pure Python again in the next run.
        is_compiled = stale & set(after["compiled"]) or (after["sources"] or {}).get("is_compiled")
        has_changed = any(after[field] != before[field] for field in ("sources", "build_key"))
        if (is_compiled and has_changed) or after["floating"] != before["floating"]:
            archives.save(after, environment.is_complete)
        archives.mark_installed(after, environment.is_complete)
        return True

    def install(self) -> Environment:
        log_line("Installing packages...")
        find_uv.cache_clear()  # A failed update may have used a copy that is about to be deleted.
        is_fresh = bool(self.options.rebuild)
        earlier = archives.start_afresh(None if is_fresh else cache_keys.image_key())
        has_builds = archives.use_downloads(self.build_key, is_fresh)
        environment = Environment()
        manifest = self.run_recipe(environment, is_update=False)
        # uv reuses a build even if the packages that it was compiled against, such as torch, have changed.
        changed = {name for name, version in earlier.items() if manifest["versions"].get(name, version) != version}
        reused = (set(manifest["compiled"]) & earlier.keys()) - changed - set(manifest["local"])
        if has_builds and changed - set(manifest["local"]) and reused:
            archives.remove_cached_builds()
            manifest = self.reinstall(environment, manifest, reused | set(manifest["local"]))
        archives.save(manifest, environment.is_complete)
        archives.mark_installed(manifest, environment.is_complete)
        return environment

    def reinstall(self, environment: Environment, manifest: dict, names: set[str]) -> dict:
        archives.mark_installed(manifest, is_complete=False)
        sources.remove_products(manifest["sources"])
        archives.remove_cached_builds(only_local=True)
        environment.uninstall(names)
        return self.run_recipe(environment, is_update=True)

    def run_recipe(self, environment: Environment, is_update: bool) -> dict:
        """Installs whatever the environment lacks, and returns its manifest."""
        options = self.options
        tracker = sources.BuildTracker(self.folders)
        with tracker, relocated_package_files(self.folders):
            build(options, environment, is_update)
        environment.store()
        packages = environment.installed_packages()
        local = {name: folder for name in packages if (folder := origins.local_source_folder(packages[name]))}
        # pip clones an editable Git requirement into the environment.
        clones = {name for name, folder in local.items() if Path(environment.prefix) in folder.parents}
        local = {name: folder for name, folder in local.items() if name not in clones}
        known = {*local, *environment.built}
        built = [name for name, package in packages.items() if name in known or origins.may_be_built_here(package)]
        compiled = [name for name in built if origins.is_compiled(packages[name])]
        floating = {name: origins.origin_of(one) for name, one in packages.items() if origins.is_floating(one)}
        floating.update({name: origins.origin_of_clone(packages[name]) for name in clones})
        folders = {*local.values(), *map(Path, environment.python_path)}
        return {
            "key": self.key,
            "build_key": self.build_key,
            "rebuild": options.rebuild,
            "resolved_at": time.time(),
            "notes": list(environment.notes),
            "versions": {name: one.version for name, one in environment.visible_packages().items()},
            "requires": {name: sorted(packages[name].requires or []) for name in {*built, *floating}},
            "local": sorted(local),
            "built": built,
            "compiled": compiled,
            "floating": {
                name: origin for name, origin in floating.items() if origin and name not in environment.locked
            },
            "sources": tracker.record(folders, is_compiled=any(name in local for name in compiled)),
        }
