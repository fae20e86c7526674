"""Reads the cause of a failure from the words of uv, pip and micromamba."""

from __future__ import annotations

import re

from process import Failure
from requirements import normalize

NAME = r"([A-Za-z0-9_][\w.-]*)"


def find(failure: Failure, *patterns: str) -> str | None:
    for pattern in patterns:
        if found := re.findall(pattern, failure.text):
            return found[-1]
    return None


def is_build(failure: Failure) -> bool:
    is_fetching_tools = find(failure, r"(pip subprocess to install|installing) build dependencies")
    return not is_fetching_tools and bool(find(failure, "build backend returned an error|did not run successfully"))


def failed_build(failure: Failure) -> str:
    """The requirement, path or address whose build has failed."""
    by_uv = r"Failed to (?:download and )?build `([^`]+)`"
    by_pip = r"Failed building wheel for (\S+)", r"(?:Collecting|Processing|Obtaining) (\S+)"
    return find(failure, by_uv, *by_pip) or ""


def module_missing_in_build(failure: Failure) -> str | None:
    patterns = r"No module named '(\w+)", r"(?i)(?:import|install|requires?|needs?|without) (?:py)?(torch)\b"
    module = find(failure, *patterns) if is_build(failure) else None
    return module and re.sub("(?i)^torch$", "torch", module)


def lacks_git_version(failure: Failure) -> bool:
    return is_build(failure) and bool(find(failure, r"setuptools.scm|vcs.versioning|git introspection failed"))


def renamed(failure: Failure) -> tuple[str, str] | None:
    """The old and the new name of a package whose build says that it has moved."""
    match = re.search(rf"use '{NAME}' rather than '{NAME}'", failure.text)
    return (normalize(match[2]), match[1]) if match else None


def conflicts_with(failure: Failure, constraint: str) -> bool:
    is_by_uv = "No solution found" in failure.text and constraint in failure.text
    return is_by_uv or "(constraint) torch" in failure.text


def for_other_system(failure: Failure) -> str | None:
    wheels = re.search(rf"Wheels are available for `{NAME}`[^:]* platforms?: ((?:`[^`]*`,? ?)+)", failure.text)
    if wheels and "linux" not in wheels[2]:
        return normalize(wheels[1])
    says_so = r"(?i)(requires|only (?:\w+ ){0,2}(?:on|for)|only supports) (macos|windows)|sw_vers"
    if is_build(failure) and find(failure, says_so):
        return normalize(re.split(r"[^\w.-]", failed_build(failure))[0])
    return None


def unavailable(failure: Failure) -> str | None:
    """A package or version that the index lacks. An index that did not answer proves nothing."""
    if find(failure, r"Retrying \(Retry|could not be queried|Could not fetch URL|\b40[13] (?:Unauth|Forbid|Error)"):
        return None
    by_uv = rf"{NAME} was not found in the package registry", rf"there (?:is no version|are no versions) of {NAME}"
    name = find(failure, *by_uv, rf"No matching distribution found for {NAME}")
    return name and normalize(name)


def wanted_python(failure: Failure) -> str | None:
    """A Python for which a package exists, if it has none for this one."""
    tags = find(failure, r"with the following Python (?:ABI|implementation) tags?: ((?:`[^`]*`,? ?)+)") or ""
    if minors := re.findall(r"cp3(\d+)", tags):
        return f"3.{max(map(int, minors))}"
    return find(failure, r"does not satisfy Python>=(3\.\d+)", r"requires a different Python: \S+ not in '>=(3\.\d+)")


def missing_conda_packages(failure: Failure) -> set[str]:
    """The requested packages that Linux lacks. They are the roots of micromamba's tree of problems."""
    roots = re.split(r"\n {0,4}[\u251c\u2514]\u2500 ", failure.output)[1:]
    return {root.split()[0] for root in roots if re.search(r"^.*does not exist|\b__(osx|win)\b", root)}
