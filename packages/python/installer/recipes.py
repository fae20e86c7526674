"""Builds the environment. It keeps the image's torch where it can, because another is a download of 3 GB."""

from __future__ import annotations

import operator
import os
import re
import sys
from argparse import Namespace
from dataclasses import replace
from pathlib import Path

import conda
import diagnosis
import locks
from environment import IMAGE_PYTHON, ROOT, Environment, image_packages
from installs import Installer, TorchConflict, torch_constraint
from process import Failure, run, succeeds
from project import Project, inline_dependencies
from requirements import Requirements, read_groups
from tools import conda_install, pip_variables, provide

COMPARISONS = {">=": operator.ge, ">": operator.gt, "<=": operator.le, "<": operator.lt, "==": operator.eq}
MISSING_MODULES = "import importlib.util as u, sys; print('', *(m for m in sys.argv[1:] if not u.find_spec(m)))"


def build(options: Namespace) -> Environment:
    environment = Environment(variables=pip_variables())
    os.environ.update(environment.variables)
    use_https(options.https)
    for program in options.tool:
        provide(program)
    installer = Installer(environment, torch_constraint("=="), options.no_index)
    if options.only_binary:  # Otherwise an old release would compile for minutes before it fails.
        installer.flags = [f"--only-binary={name}" for name in options.only_binary.split(",")]
    if options.own_torch:
        environment.note("The project has its own torch, so the image's packages are not used.")
        installer.torch = ""
    recipe = with_conda if options.conda else with_lock if options.uv_sync or options.poetry else with_pip
    recipe(options, installer)
    if environment.alias or options.for_run:  # `uv run` and `poetry run` then take this environment.
        environment.variables.update(VIRTUAL_ENV=environment.prefix, UV_PROJECT_ENVIRONMENT=environment.prefix)
        environment.variables.update(UV_PYTHON=str(environment.python), UV_NO_SYNC="1")
    adapt_to_pod(installer)
    environment.wrap_image_programs()
    return environment


def use_https(hosts: list[str]) -> None:
    """A pod has no SSH key."""
    for host in hosts:
        for start in (f"ssh://git@{host}/", f"git@{host}:"):
            at = int(os.environ.get("GIT_CONFIG_COUNT", "0"))
            os.environ[f"GIT_CONFIG_KEY_{at}"] = f"url.https://{host}/.insteadOf"
            os.environ[f"GIT_CONFIG_VALUE_{at}"], os.environ["GIT_CONFIG_COUNT"] = start, str(at + 1)


def image_python_fits(versions: str | None, signs: str = "[<>=]=?") -> bool:
    bounds = [(sign, tuple(map(int, v.split(".")))) for sign, v in re.findall(rf"({signs})([\d.]*\d)", versions or "")]
    return all(COMPARISONS[sign](sys.version_info[: len(bound)], bound) for sign, bound in bounds)


def project_of(options: Namespace) -> Project | None:
    return Project(options.project, options.extra, not options.no_project_install) if options.project else None


def with_pip(options: Namespace, installer: Installer) -> None:
    """Tries the image's Python and torch first, and gives up only what an error rules out."""
    environment, python = installer.environment, None
    if image_python_fits(options.python, ">=?"):
        environment.create(shares_image=not options.own_torch)
    else:
        python = separate(installer, options.fallback_python)
    while True:
        try:
            return install_all(options, installer, project_of(options), read_groups(options.requirement))
        except Failure as failure:
            planned = None if image_python_fits(options.python) else options.fallback_python
            wanted = None if python or options.no_index else planned or diagnosis.wanted_python(failure)
            if wanted:
                try:
                    python = separate(installer, wanted)
                except Failure as other:
                    raise Failure(f"{other.output}\n{failure.output}") from None
            elif isinstance(failure, TorchConflict):
                if environment.shares_image and not options.no_index:
                    separate(installer, None)
                installer.torch = ""
            else:
                raise


def separate(installer: Installer, python: str | None) -> str | None:
    """The image's torchvision and CUDA libraries would break another torch."""
    own = f"Python {python} and torch" if python else "torch"
    installer.environment.note(f"The packages do not fit the image's. They get an environment with its own {own}.")
    create_alone(installer, python)
    return python


def create_alone(installer: Installer, python: str | None) -> None:
    if python:
        conda_install(ROOT / "interpreter", f"python {python}.*")
        run(ROOT / "interpreter/bin/python", "-m", "venv", "--clear", installer.environment.prefix)
        installer.environment.shares_image = False
    else:
        installer.environment.create(shares_image=False)
    installer.torch = installer.torch and torch_constraint("<=")
    installer.add("pip", "setuptools")


def with_lock(options: Namespace, installer: Installer) -> None:
    python = None if image_python_fits(options.python) else options.fallback_python
    if python or options.own_torch:
        create_alone(installer, python)
    else:
        installer.environment.create(shares_image=True)
    project = Project(options.project, options.extra, not options.no_project_install)
    locks.sync(options, installer, project)
    install_all(options, installer, project, [], has_dependencies=True)


def with_conda(options: Namespace, installer: Installer) -> None:
    environment = installer.environment
    for_pip = conda.create(environment, options.conda, options.name or "project")
    os.environ.update(environment.variables)
    if environment.site_packages.parent.name == IMAGE_PYTHON and not (options.own_torch or environment.has("torch")):
        environment.share_image()
    else:
        installer.torch = installer.torch and torch_constraint("<=")
    try:
        install_all(options, installer, project_of(options), [for_pip])
    except TorchConflict:
        (environment.site_packages / "~image.pth").unlink(missing_ok=True)
        installer.torch, environment.shares_image = "", False
        install_all(options, installer, project_of(options), [for_pip])


def install_all(
    options: Namespace,
    installer: Installer,
    project: Project | None,
    groups: list[Requirements],
    has_dependencies: bool = False,
) -> None:
    environment, has_lists = installer.environment, bool(groups)
    if options.script:
        groups = [*groups, Requirements(inline_dependencies(options.script))]
    for group in groups:
        if group.skipped:
            environment.note(f"Skipping what a pod cannot install: {', '.join(group.skipped)}.")
        installer.install(project.without_itself(group) if project and project.is_package else group)
    if project and not has_dependencies:
        try:
            wanted = project.dependencies(installer)
            wanted.options += groups[-1].options if groups else []
            installer.install(wanted)
        except Failure as failure:
            if project.is_required or not has_lists:  # Beside a list, the metadata may be outdated.
                raise
            warn(environment, "The project's own dependencies", failure)
    if project:
        project.install(installer)
    if "torch" in (installed := environment.installed()):
        installer.torch = f"torch=={installed['torch'].version}"
    install_imports(options.imports, installer)
    replace(installer, is_offline=False).add(*options.package)
    if project:
        prefer_checkout(project, installer)


def warn(environment: Environment, subject: str, failure: Failure) -> None:
    environment.is_complete &= isinstance(failure, TorchConflict)
    environment.note("\n".join([f"{subject} could not be installed:", *failure.report().splitlines()[-12:]]))


def install_imports(pairs: list[str], installer: Installer) -> None:
    """Each pair is `MODULE` or `MODULE=PACKAGE`, for an import that no file lists."""
    environment, packages = installer.environment, {pair.split("=")[0]: pair.split("=")[-1] for pair in pairs}
    env = {"PYTHONPATH": ":".join([*environment.python_path, os.environ.get("PYTHONPATH", "")])}
    found = run(environment.python, "-c", MISSING_MODULES, *packages, env=env).splitlines()[-1] if packages else ""
    try:
        installer.add(*[packages[module] for module in found.split()])
    except Failure as failure:
        warn(environment, "The imported packages", failure)


def prefer_checkout(project: Project, installer: Installer) -> None:
    """Replaces any release of the project, or of a project around it, with the uploaded code."""
    top = Path.cwd()
    outer = [Project(folder, []) for folder in project.folder.parents if top in (folder, *folder.parents)]
    for one in [project, *(other for other in outer if installer.environment.has(other.name))]:
        one.install(installer)
        # The import hook of an editable install comes after the image's folders.
        if one.is_package and not one.has_failed and one.name in image_packages():
            one.import_from_folder(installer)


def adapt_to_pod(installer: Installer) -> None:
    environment, installed = installer.environment, installer.environment.installed()
    if "torch" in installed and re.match(r"[01]\.", installed["torch"].version):
        environment.variables["GLIBC_TUNABLES"] = "glibc.rtld.execstack=2"  # glibc 2.41 refuses its executable stack.
    for name, package in installed.items():
        if re.fullmatch(r"opencv-(contrib-)?python", name) and not succeeds(environment.python, "-c", "import cv2"):
            try:  # The usual build needs a desktop's libraries.
                headless = Requirements([f"{name}-headless=={package.version}"])
                installer.install(headless, "--no-deps", "--force-reinstall")
            except Failure as failure:
                warn(environment, "OpenCV's headless build", failure)
