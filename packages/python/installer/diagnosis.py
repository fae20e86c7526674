"""Determines why an installation failed by matching the error output of uv, pip and micromamba."""

from __future__ import annotations

import re

from process import CommandError
from requirements import normalize_name

PACKAGE_NAME = r"([A-Za-z0-9_][\w.-]*)"


def search_output(failure: CommandError, *patterns: str) -> str | None:
    """Returns the last match of the first pattern that occurs in the failed command's output."""
    for pattern in patterns:
        if found := re.findall(pattern, failure.unwrapped_output):
            return found[-1]
    return None


def is_build_failure(failure: CommandError) -> bool:
    """Returns whether a package's own build failed, as opposed to resolving or downloading packages."""
    is_fetching_tools = search_output(failure, r"(pip subprocess to install|installing) build dependencies")
    return not is_fetching_tools and bool(
        search_output(failure, "build backend returned an error|did not run successfully")
    )


def failed_build_target(failure: CommandError) -> str:
    """Returns the requirement, path or URL whose build failed, or an empty string if the output names none."""
    uv_pattern = r"Failed to (?:download and )?build `([^`]+)`"
    pip_patterns = r"Failed building wheel for (\S+)", r"(?:Collecting|Processing|Obtaining) (\S+)"
    return search_output(failure, uv_pattern, *pip_patterns) or ""


def module_missing_in_build(failure: CommandError) -> str | None:
    patterns = r"No module named '(\w+)", r"(?i)(?:import|install|requires?|needs?|without) (?:py)?(torch)\b"
    module = search_output(failure, *patterns) if is_build_failure(failure) else None
    return re.sub("(?i)^torch$", "torch", module) if module else None


def lacks_git_version(failure: CommandError) -> bool:
    """Returns whether a build failed because it derives its version from Git history that the pod does not have."""
    return is_build_failure(failure) and bool(
        search_output(failure, r"setuptools.scm|vcs.versioning|git introspection failed")
    )


def renamed_package(failure: CommandError) -> tuple[str, str] | None:
    """Returns the old and new names of a package whose build reports that it has been renamed, such as sklearn."""
    match = re.search(rf"use '{PACKAGE_NAME}' rather than '{PACKAGE_NAME}'", failure.unwrapped_output)
    return (normalize_name(match[2]), match[1]) if match else None


def conflicts_with(failure: CommandError, constraint: str) -> bool:
    is_uv_conflict = "No solution found" in failure.unwrapped_output and constraint in failure.unwrapped_output
    return is_uv_conflict or "(constraint) torch" in failure.unwrapped_output


def is_torch_conflict(failure: CommandError) -> bool:
    """Returns whether a resolution has failed over a version of torch, or over something that torch needs."""
    return bool(search_output(failure, r"(?:No solution found|conflict is caused by).*\btorch\b"))


def blamed_requirement(failure: CommandError, constraint: str) -> str:
    """Returns the first pin that a failure's explanation names, apart from our `constraint` on torch."""
    start = r"Because|Cannot install|user requested|the requirement|Failed to (?:download and )?build"
    explanation = "".join(re.split(f"({start})", failure.unwrapped_output, maxsplit=1)[1:])
    pins = re.findall(r"\b[A-Za-z][\w.-]*(?:,? ?[<>=!~]=?\d[\w.*+]*(?<!\.))+", explanation)
    return next((pin for pin in pins if pin != constraint and not pin.startswith("Python")), "A requirement")


def package_for_other_platform(failure: CommandError) -> str | None:
    """Returns the name of a package that failed because it supports only macOS or Windows.

    Either it has wheels only for those platforms, or its build says that it requires one of them.
    """
    wheels = re.search(
        rf"Wheels are available for `{PACKAGE_NAME}`[^:]* platforms?: ((?:`[^`]*`,? ?)+)", failure.unwrapped_output
    )
    if wheels and "linux" not in wheels[2]:
        return normalize_name(wheels[1])
    platform_error = r"(?i)(requires|only (?:\w+ ){0,2}(?:on|for)|only supports) (macos|windows)|sw_vers"
    if is_build_failure(failure) and search_output(failure, platform_error):
        return normalize_name(re.split(r"[^\w.-]", failed_build_target(failure))[0])
    return None


def package_missing_from_index(failure: CommandError) -> str | None:
    """Returns the name of a package that the index does not have, at least in the requested version.

    Returns None after a network or authentication error, because the package may well exist.
    """
    if search_output(
        failure, r"Retrying \(Retry|could not be queried|Could not fetch URL|\b40[13] (?:Unauth|Forbid|Error)"
    ):
        return None
    uv_patterns = (
        rf"{PACKAGE_NAME} was not found in the package registry",
        rf"there (?:is no version|are no versions) of {PACKAGE_NAME}",
    )
    name = search_output(failure, *uv_patterns, rf"No matching distribution found for {PACKAGE_NAME}")
    return normalize_name(name) if name else None


def required_python_version(failure: CommandError) -> str | None:
    """Returns a Python version that the failing package supports, if it does not support the current one."""
    tags = search_output(failure, r"with the following Python (?:ABI|implementation) tags?: ((?:`[^`]*`,? ?)+)") or ""
    if minors := re.findall(r"cp3(\d+)", tags):
        return f"3.{max(map(int, minors))}"
    return search_output(
        failure, r"does not satisfy Python>=(3\.\d+)", r"requires a different Python: \S+ not in '>=(3\.\d+)"
    )


def missing_conda_packages(failure: CommandError) -> set[str]:
    """Returns the requested conda packages that are unavailable on Linux.

    They appear as the top-level entries of the error tree that micromamba prints.
    """
    roots = re.split(r"\n {0,4}[\u251c\u2514]\u2500 ", failure.output)[1:]
    return {root.split()[0] for root in roots if re.search(r"^.*does not exist|\b__(osx|win)\b", root)}
