"""Creates the environment of an environment.yml or of `conda list --export`, with micromamba."""

from __future__ import annotations

import json
import re
import tempfile
from pathlib import Path

import diagnosis
from environment import ROOT, Environment
from process import Failure, read_text, run
from requirements import MIN_EXPORTED_LINES, Requirements
from tools import library, provide

EXPORT_CHANNELS = ["pytorch", "nvidia", "defaults", "conda-forge"]
WITH_BUILD = re.compile(r"^([^=\s]+==?[^=\s,<>]+)=\S+$")


def package_of(spec: str) -> str:
    return re.split(r"[^\w.-]", spec.rpartition("::")[2])[0]


def create(environment: Environment, file: str, name: str) -> Requirements:
    """Returns what the file leaves to pip."""
    text, for_pip = read_text(file), Requirements(folder=Path(file).parent)
    if file.endswith(".txt"):
        entries = re.findall(r"(?m)^[\w.-]+=[^=\s]+=\S+$", text)
        lines = ["==".join(entry.split("=")[:2]) for entry in entries if entry.endswith("=pypi_0")]
        specs = [entry for entry in entries if not entry.endswith("=pypi_0")]
        table: dict = {"channels": EXPORT_CHANNELS}
    else:
        yaml = library("yaml", "pyyaml==6.0.2")
        table = yaml.load(text, yaml.BaseLoader)
        entries = table.get("dependencies") or []
        lines = [line for entry in entries if isinstance(entry, dict) for line in entry.get("pip") or []]
        specs = [entry for entry in entries if entry and isinstance(entry, str)]
    is_pinned = len(specs) >= MIN_EXPORTED_LINES and all("=" in spec for spec in specs)
    for_pip.is_export = is_pinned or "prefix" in table or any(map(WITH_BUILD.match, specs))
    for line in lines:
        for_pip.add_line(line, for_pip.folder)

    provide("micromamba")
    root = ROOT / "conda"
    environment.prefix = str(root / "envs" / name)
    env = {"MAMBA_ROOT_PREFIX": str(root), "CONDA_ENVS_PATH": str(root / "envs"), "PYTHONNOUSERSITE": "1"}
    while True:
        try:
            with tempfile.NamedTemporaryFile("w", suffix=".yml") as copy:
                json.dump({"channels": table.get("channels") or [], "dependencies": [*specs, "pip"]}, copy)
                copy.flush()
                priority = ["--channel-priority", "flexible"] * file.endswith(".txt")
                run("micromamba", "create", "--yes", "--name", name, "--file", copy.name, *priority, env=env)
            break
        except Failure as failure:
            repaired = repair(environment, specs, failure, for_pip.is_export)
            if repaired == specs:
                raise
            specs = repaired
    run("micromamba", "clean", "--yes", "--tarballs", "--index-cache", env=env)
    before = run("env", "-0", env=env).split("\0")
    for entry in run("micromamba", "run", "--name", name, "env", "-0", env=env).split("\0"):
        variable, _, value = entry.partition("=")
        if entry not in before and re.fullmatch(r"(?!(PATH|PWD|SHLVL|_)$)\w+", variable):
            env[variable] = value
    environment.variables.update({**env, **(table.get("variables") or {})})
    return for_pip


def repair(environment: Environment, specs: list[str], failure: Failure, is_export: bool) -> list[str]:
    """Loosens another system's export step by step: the builds first, then a version, then the package."""
    missing = diagnosis.missing_conda_packages(failure)
    if not missing or not is_export or re.search(r"Download error|Failed to load subdir|Retrying in", failure.text):
        return specs
    if any(map(WITH_BUILD.match, specs)):
        environment.note("The file has the builds of another system, so only its versions are kept.")
        return [WITH_BUILD.sub(r"\1", spec) for spec in specs]
    repaired = []
    for spec in specs:
        if package_of(spec) not in missing:
            repaired.append(spec)
        elif spec == package_of(spec):
            environment.note(f"Skipping {spec}, which does not exist for Linux.")
        else:
            environment.note(f"Linux lacks {spec}, so any version will do.")
            repaired.append(package_of(spec))
    return repaired
