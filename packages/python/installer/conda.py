"""Creates a conda environment with micromamba, from an environment.yml or the output of `conda list --export`."""

from __future__ import annotations

import json
import re
import sys
import tempfile
from argparse import Namespace
from pathlib import Path

import diagnosis
from environment import ENVIRONMENT_DIR, Environment
from image_torch import CONDA_TORCH, TORCH_PACKAGE
from process import CommandError, read_text, run
from requirements import MIN_LINES_OF_EXPORT, Requirements
from tools import ensure_program, import_or_install

# The output of `conda list --export` names no channels, so its packages are looked up in these.
DEFAULT_EXPORT_CHANNELS = ["pytorch", "nvidia", "defaults", "conda-forge"]
PYTHON_PACKAGES = ("python", "python_abi")
SPEC_WITH_BUILD_STRING = re.compile(r"^([^=\s]+==?[^=\s,<>]+)=\S+$")


def package_name(spec: str) -> str:
    return re.split(r"[^\w.-]", spec.rpartition("::")[2])[0]


def read_file(options: Namespace) -> tuple[dict, list[str], Requirements]:
    """Returns the settings in an environment file, its conda packages, and the requirements left for pip."""
    file = options.conda
    text = read_text(file)
    pip_requirements = Requirements(folder=Path(file).parent)
    if file.endswith(".txt"):
        entries = re.findall(r"(?m)^[\w.-]+=[^=\s]+=\S+$", text)
        lines = ["==".join(entry.split("=")[:2]) for entry in entries if entry.endswith("=pypi_0")]
        specs = [entry for entry in entries if not entry.endswith("=pypi_0")]
        config: dict = {"channels": DEFAULT_EXPORT_CHANNELS}
    else:
        # No release has wheels for both Python 3.8 and 3.15.
        yaml = import_or_install("yaml", "pyyaml==6.0.5" if sys.version_info >= (3, 10) else "pyyaml==6.0.3")
        config = yaml.load(text, yaml.BaseLoader)
        entries = config.get("dependencies") or []
        lines = [line for entry in entries if isinstance(entry, dict) for line in entry.get("pip") or []]
        specs = [entry for entry in entries if entry and isinstance(entry, str)]
    is_pinned = len(specs) >= MIN_LINES_OF_EXPORT and all("=" in spec for spec in specs)
    pip_requirements.is_export = is_pinned or "prefix" in config or any(map(SPEC_WITH_BUILD_STRING.match, specs))
    if options.frees_torch:
        names = list(map(package_name, specs))
        lines += filter(TORCH_PACKAGE.fullmatch, (re.sub("^pytorch$", "torch", name) for name in names))
        specs = [
            spec
            for spec, name in zip(specs, names)
            if not (CONDA_TORCH.fullmatch(name) or TORCH_PACKAGE.fullmatch(name))
        ]
    if options.image_torch:
        # A build string ties a package to the file's own Python.
        specs = [SPEC_WITH_BUILD_STRING.sub(r"\1", spec) for spec in specs if package_name(spec) not in PYTHON_PACKAGES]
        specs.append(f"python=3.{sys.version_info[1]}")
    for line in lines:
        pip_requirements.add_line(line, pip_requirements.folder)
    return config, specs, pip_requirements


def create(environment: Environment, options: Namespace) -> Requirements:
    """Creates the conda environment described by the file of `--conda`, and returns the requirements left for pip."""
    file, name = options.conda, options.name or "project"
    config, specs, pip_requirements = read_file(options)
    ensure_program("micromamba")
    root = ENVIRONMENT_DIR / "conda"
    environment.prefix = str(root / "envs" / name)
    env = {"MAMBA_ROOT_PREFIX": str(root), "CONDA_ENVS_PATH": str(root / "envs"), "PYTHONNOUSERSITE": "1"}
    while True:
        try:
            with tempfile.NamedTemporaryFile("w", suffix=".yml") as copy:
                json.dump({"channels": config.get("channels") or [], "dependencies": [*specs, "pip"]}, copy)
                copy.flush()
                priority = ["--channel-priority", "flexible"] if file.endswith(".txt") else []
                run("micromamba", "create", "--yes", "--name", name, "--file", copy.name, *priority, env=env)
            break
        except CommandError as failure:
            repaired = relax_specs(environment, specs, failure, pip_requirements.is_export)
            if repaired == specs:
                raise
            specs = repaired
    run("micromamba", "clean", "--yes", "--tarballs", "--index-cache", env=env)
    # Capture the variables that conda's activation scripts set, so that the task's command gets them too.
    before = run("env", "-0", env=env).split("\0")
    for entry in run("micromamba", "run", "--name", name, "env", "-0", env=env).split("\0"):
        variable, _, value = entry.partition("=")
        if entry not in before and re.fullmatch(r"(?!(PATH|PWD|SHLVL|_)$)\w+", variable):
            env[variable] = value
    environment.variables.update({**env, **(config.get("variables") or {})})
    return pip_requirements


def relax_specs(environment: Environment, specs: list[str], failure: CommandError, is_export: bool) -> list[str]:
    """Relaxes the specs of an environment that was exported on another platform and cannot be solved on Linux.

    Each call gives up as little as possible: first all build strings, then the version of a missing package,
    and finally the package itself.

    The specs are returned unchanged if the file is handwritten, because then every entry is intentional. The
    same holds after a network error, which does not prove that a package is missing.
    """
    missing = diagnosis.missing_conda_packages(failure)
    is_network_error = re.search(r"Download error|Failed to load subdir|Retrying in", failure.unwrapped_output)
    if not missing or not is_export or is_network_error:
        return specs
    if any(map(SPEC_WITH_BUILD_STRING.match, specs)):
        environment.add_note("The file has the builds of another system, so only its versions are kept.")
        return [SPEC_WITH_BUILD_STRING.sub(r"\1", spec) for spec in specs]
    repaired = []
    for spec in specs:
        if package_name(spec) not in missing:
            repaired.append(spec)
        elif spec == package_name(spec):
            environment.add_note(f"Skipping {spec}, which does not exist for Linux.")
        else:
            environment.add_note(f"Linux lacks {spec}, so any version will do.")
            repaired.append(package_name(spec))
    return repaired
