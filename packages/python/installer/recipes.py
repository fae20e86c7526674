"""Builds the environment with pip, a lockfile or conda, depending on what the project provides.

It reuses the container image's torch whenever possible, because installing another means a 3 GB download.
"""

from __future__ import annotations

import operator
import os
import re
import sys
from argparse import Namespace
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import conda
import diagnosis
import image_torch
import locks
from environment import ENVIRONMENT_DIR, IMAGE_PYTHON, Environment, image_packages
from installs import Installer, TorchConflict, image_torch_constraint
from overrides import Overrides
from process import CommandError, command_succeeds, run
from project import Project, inline_dependencies
from requirements import Requirements, read_groups, requirement_name
from tools import conda_install, ensure_program, pip_environment_overrides

VERSION_COMPARISONS = {">=": operator.ge, ">": operator.gt, "<=": operator.le, "<": operator.lt, "==": operator.eq}
FIND_MISSING_MODULES_SCRIPT = (
    "import importlib.util as u, sys; print('', *(m for m in sys.argv[1:] if not u.find_spec(m)))"
)


def prepare_tools(options: Namespace) -> None:
    os.environ.update(pip_environment_overrides())
    rewrite_git_urls_to_https(options.https)
    for program in options.tool:
        ensure_program(program)


def build(options: Namespace, environment: Environment, is_update: bool) -> None:
    """Installs everything that the command-line options ask for. Except in an update, it creates the environment."""
    environment.variables.update(pip_environment_overrides())
    prepare_tools(options)
    installer = Installer(environment, image_torch_constraint("=="), options.no_index)
    installer.frees_torch, installer.forces_torch = options.frees_torch, options.image_torch
    if options.image_torch and not installer.torch_constraint:
        sys.exit("--image-torch: the image has no torch. Name another image, or leave out --image-torch.")
    # No release meets this constraint, so a local package that is missing cannot come from an index.
    installer.constraints = [f"{name}<0" for name in options.skip]
    if options.no_index or options.on_top:
        installer.retained = set(image_packages())
    # Require wheels for these packages, because an old version would compile for minutes and then fail.
    if options.only_binary:
        installer.flags = [f"--only-binary={name}" for name in options.only_binary.split(",")]
    if options.own_torch:
        environment.add_note("The project has its own torch, so the image's packages are not used.")
        installer.torch_constraint = ""
    if options.image_torch:
        build_on_image_torch(options, installer, is_update)
    else:
        recipe_for(options, is_update)(options, installer)
    # Make `uv run` and `poetry run` use this environment instead of creating their own.
    if environment.alias or options.for_run:
        environment.variables.update(VIRTUAL_ENV=environment.prefix, UV_PROJECT_ENVIRONMENT=environment.prefix)
        environment.variables.update(UV_PYTHON=str(environment.python), UV_NO_SYNC="1")
    apply_pod_workarounds(installer)
    environment.wrap_image_programs()


def recipe_for(options: Namespace, is_update: bool) -> Callable[[Namespace, Installer], None]:
    if is_update:
        return update
    if options.conda:
        return build_with_conda
    return build_from_lockfile if options.uv_sync or options.poetry else build_with_pip


def build_on_image_torch(options: Namespace, installer: Installer, is_update: bool) -> None:
    kept = f"the image's torch {image_packages()['torch'].version} and Python 3.{sys.version_info[1]}"
    installer.environment.add_note(f"Using {kept}, whatever the project pins.")
    try:
        recipe_for(options, is_update)(options, installer)
    except CommandError as failure:
        advice = f"--image-torch keeps {kept}. Override a pin that does not fit them, as in --with 'numpy>=2'."
        raise CommandError(f"{failure.output.rstrip()}\n{advice}") from None
    image_torch.require_image_torch(installer.environment)


def update(options: Namespace, installer: Installer) -> None:
    """Repeats the steps that have built the environment, with the Python and torch that they have settled on."""
    environment = installer.environment
    os.environ.update(environment.variables)
    installer.torch_constraint = environment.torch_constraint
    environment.python_path = []
    project = load_project(options)
    if project and (options.uv_sync or options.poetry):
        locks.install_from_lockfile(options, installer, project)
        install_all(options, installer, project, [], are_dependencies_installed=True)
    else:
        groups = [conda.read_file(options)[2]] if options.conda else read_groups(options.requirement)
        install_all(options, installer, project, groups)


def rewrite_git_urls_to_https(hosts: list[str]) -> None:
    """Makes Git fetch from these hosts over HTTPS instead of SSH, because a pod has no SSH key."""
    for host in hosts:
        for ssh_prefix in (f"ssh://git@{host}/", f"git@{host}:"):
            index = int(os.environ.get("GIT_CONFIG_COUNT", "0"))
            os.environ[f"GIT_CONFIG_KEY_{index}"] = f"url.https://{host}/.insteadOf"
            os.environ[f"GIT_CONFIG_VALUE_{index}"] = ssh_prefix
            os.environ["GIT_CONFIG_COUNT"] = str(index + 1)


def image_python_satisfies(versions: str | None, comparison_pattern: str = "[<>=]=?") -> bool:
    for comparison, version in re.findall(rf"({comparison_pattern})([\d.]*\d)", versions or ""):
        bound = tuple(map(int, version.split(".")))
        if not VERSION_COMPARISONS[comparison](sys.version_info[: len(bound)], bound):
            return False
    return True


def load_project(options: Namespace) -> Project | None:
    return Project(options.project, options.extra, not options.no_project_install) if options.project else None


def build_with_pip(options: Namespace, installer: Installer) -> None:
    """Installs the requirements with the image's Python and torch, and replaces those only if that fails.

    At first, only the project's minimum Python version is enforced, because upper bounds are often stricter
    than necessary. After a failure, it switches to another Python at most once: the one that the project
    declares, or else the one that the error asks for. A conflict with torch lifts the constraint on torch.
    """
    environment = installer.environment
    python = None
    if image_python_satisfies(options.python, ">=?"):
        environment.create(shares_image=not options.own_torch)
    else:
        cause = f"Python {re.findall(r'>[^,]*', options.python)[0]}"
        python = switch_to_isolated_environment(installer, options.fallback_python, cause)
    while True:
        try:
            return install_all(options, installer, load_project(options), read_groups(options.requirement))
        except CommandError as failure:
            if options.image_torch:
                raise
            cause = diagnosis.blamed_requirement(failure, installer.torch_constraint)
            declared_python = None if image_python_satisfies(options.python) else options.fallback_python
            can_switch_python = not python and not options.no_index
            next_python = declared_python or diagnosis.required_python_version(failure)
            if can_switch_python and next_python:
                try:
                    python = switch_to_isolated_environment(installer, next_python, cause)
                except CommandError as other:
                    raise CommandError(f"{other.output}\n{failure.output}") from None
            elif isinstance(failure, TorchConflict) and environment.torch_constraint:
                if environment.shares_image and not options.no_index:
                    switch_to_isolated_environment(installer, None, cause)
                installer.torch_constraint = ""
            else:
                raise


def switch_to_isolated_environment(installer: Installer, python: str | None, cause: str) -> str | None:
    """Starts over in an environment without the image's packages, and tells the user which requirement is the `cause`.

    Returns `python`. Replacing torch alone would not work, because the image's torchvision and CUDA libraries
    match only its own.
    """
    own = f"Python {python} and torch" if python else "torch"
    note = f"{cause} does not fit the image, so the packages get an environment with its own {own}."
    if image_torch.is_companion(requirement_name(cause)):
        note += " With --image-torch, they use the image's."
    installer.environment.add_note(note)
    create_isolated_environment(installer, python)
    return python


def create_isolated_environment(installer: Installer, python: str | None) -> None:
    if python:
        conda_install(ENVIRONMENT_DIR / "interpreter", f"python {python}.*")
        run(ENVIRONMENT_DIR / "interpreter/bin/python", "-m", "venv", "--clear", installer.environment.prefix)
        installer.environment.shares_image = False
    else:
        installer.environment.create(shares_image=False)
    relax_torch_constraint(installer)
    installer.install_packages("pip", "setuptools")


def relax_torch_constraint(installer: Installer) -> None:
    """Allows versions of torch up to the image's. A newer one might require a newer GPU driver."""
    if installer.torch_constraint:
        installer.torch_constraint = image_torch_constraint("<=")


def build_from_lockfile(options: Namespace, installer: Installer) -> None:
    python = None if image_python_satisfies(options.python) else options.fallback_python
    if python or options.own_torch:
        create_isolated_environment(installer, python)
    else:
        installer.environment.create(shares_image=True)
    project = Project(options.project, options.extra, not options.no_project_install)
    locks.install_from_lockfile(options, installer, project)
    install_all(options, installer, project, [], are_dependencies_installed=True)


def build_with_conda(options: Namespace, installer: Installer) -> None:
    """Creates the conda environment, and then installs its pip requirements.

    It inherits the image's packages if it has the same Python version and no torch of its own. If the pip
    requirements then conflict with the image's torch, it retries without those packages.
    """
    environment = installer.environment
    pip_requirements = conda.create(environment, options)
    os.environ.update(environment.variables)
    if environment.site_packages.parent.name == IMAGE_PYTHON and not (
        options.own_torch or environment.has_package("torch")
    ):
        environment.inherit_image_packages()
    else:
        relax_torch_constraint(installer)
    try:
        install_all(options, installer, load_project(options), [pip_requirements])
    except TorchConflict:
        if options.image_torch:
            raise
        (environment.site_packages / "~image.pth").unlink(missing_ok=True)
        installer.torch_constraint = ""
        environment.shares_image = False
        install_all(options, installer, load_project(options), [pip_requirements])


def install_all(
    options: Namespace,
    installer: Installer,
    project: Project | None,
    groups: list[Requirements],
    are_dependencies_installed: bool = False,
) -> None:
    """Installs the requirements files, the project and its dependencies, and any missing imports, in that order."""
    environment = installer.environment
    environment.torch_constraint = installer.torch_constraint
    overrides = Overrides(options)
    has_requirement_files = bool(groups)
    if options.script:
        groups = [*groups, Requirements(inline_dependencies(options.script))]
    for group in groups:
        if group.skipped:
            environment.add_note(f"Skipping what a pod cannot install: {', '.join(group.skipped)}.")
        if project and project.is_package:
            group = project.remove_self_references(group)
        installer.install(overrides.apply_to(group))
    if project and not are_dependencies_installed:
        try:
            requirements = project.dependencies(installer)
            if groups:
                requirements.options += groups[-1].options
            installer.install(overrides.apply_to(requirements))
        except CommandError as failure:
            # If the project also has a requirements file, its package metadata may be outdated. The failure
            # is then only a warning, unless that file asks for the project itself.
            if project.is_required or not has_requirement_files:
                raise
            warn_not_installed(environment, "The project's own dependencies", failure)
    if project:
        project.install(installer)
    additions = Requirements(overrides.lines, options=[line for group in groups[-1:] for line in group.options])
    if options.additions:
        additions.options = [line for line in additions.options if line not in ("--no-index", "--require-hashes")]
    replace(installer, is_offline=options.no_index and not options.additions).install(additions)
    if "torch" in (installed := environment.installed_packages()):
        installer.torch_constraint = f"torch=={installed['torch'].version}"
    install_missing_imports(options.imports, installer)
    replace(installer, is_offline=False).install_packages(*options.package)
    if project:
        prefer_uploaded_code(project, installer)


def warn_not_installed(environment: Environment, subject: str, failure: CommandError) -> None:
    # A torch conflict would recur, but other errors may be transient, so the next run should try again.
    if not isinstance(failure, TorchConflict):
        environment.is_complete = False
    environment.add_note("\n".join([f"{subject} could not be installed:", *failure.output_tail().splitlines()[-12:]]))


def install_missing_imports(pairs: list[str], installer: Installer) -> None:
    """Installs the packages that the code imports but that no requirements file lists.

    Each entry of `pairs` is `MODULE`, or `MODULE=PACKAGE` if the two names differ.
    """
    environment = installer.environment
    packages = {pair.split("=")[0]: pair.split("=")[-1] for pair in pairs}
    env = {"PYTHONPATH": ":".join([*environment.python_path, os.environ.get("PYTHONPATH", "")])}
    found = (
        run(environment.python, "-c", FIND_MISSING_MODULES_SCRIPT, *packages, env=env).splitlines()[-1]
        if packages
        else ""
    )
    try:
        installer.install_packages(*[packages[module] for module in found.split()])
    except CommandError as failure:
        warn_not_installed(environment, "The imported packages", failure)


def prefer_uploaded_code(project: Project, installer: Installer) -> None:
    """Makes the uploaded project, and any project containing it, take precedence over published releases."""
    upload_root = Path.cwd()
    enclosing = [Project(folder, []) for folder in project.folder.parents if upload_root in (folder, *folder.parents)]
    for candidate in [project, *(other for other in enclosing if installer.environment.has_package(other.name))]:
        candidate.install(installer)
        # The image's copy of the package would shadow an editable install, so put the project on PYTHONPATH.
        if candidate.is_package and not candidate.has_install_failed and candidate.name in image_packages():
            candidate.add_to_python_path(installer)


def apply_pod_workarounds(installer: Installer) -> None:
    environment = installer.environment
    installed = installer.environment.installed_packages()
    if "torch" in installed and re.match(r"[01]\.", installed["torch"].version):
        # torch before 2.0 needs an executable stack, which glibc 2.41 refuses by default.
        environment.variables["GLIBC_TUNABLES"] = "glibc.rtld.execstack=2"
    for name, package in installed.items():
        if re.fullmatch(r"opencv-(contrib-)?python", name) and not command_succeeds(
            environment.python, "-c", "import cv2"
        ):
            # OpenCV's default build needs GUI libraries that the image lacks, so install the headless build.
            try:
                headless = Requirements([f"{name}-headless=={package.version}"])
                installer.install(headless, "--no-deps", "--force-reinstall")
            except CommandError as failure:
                warn_not_installed(environment, "OpenCV's headless build", failure)
