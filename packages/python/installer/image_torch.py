"""Recognizes the packages that belong to one release of torch, so that the image's can replace a project's pins."""

from __future__ import annotations

import re
import sys

from environment import Environment, image_packages
from origins import is_compiled, local_source_folder
from requirements import normalize_name, requirement_name

TORCH_PACKAGE = re.compile(r"torch(vision|audio)?")
# torch's wheels depend on exact versions of these. NVIDIA's other packages, such as nvidia-ml-py, are ordinary ones.
TORCH_LIBRARY = re.compile(
    r"nvidia-(cublas|cuda-(cupti|nvrtc|runtime)|cudnn|cufft|cufile|curand|cusolver|cusparse(lt)?|nccl|nvjitlink"
    r"|nvshmem|nvtx)(-cu\d+)?|cuda-(bindings|toolkit)|(pytorch-)?triton(-\w+)?"
)
CONDA_TORCH = re.compile(r"pytorch(-(cpu|gpu|cuda|mutex))?|libtorch|torchtriton|cpuonly")


def is_companion(name: str) -> bool:
    return bool(TORCH_PACKAGE.fullmatch(name) or TORCH_LIBRARY.fullmatch(name))


def package_of(line: str) -> str:
    """Returns the name in a requirement, which may also be the address or the path of a wheel."""
    wheel = re.search(r"([\w.]+)-\d[^/\s]*\.whl", line)
    return normalize_name(wheel[1]) if wheel and "@" not in line else requirement_name(line)


def without_version(line: str) -> str:
    """Removes a requirement's bounds and hashes. Its extras, its marker and any URL stay."""
    return re.sub(r"^([\w.-]+\s*(?:\[.*?\])?)\s*\(?[<>=!~][^;]*", r"\1", line.partition(" --hash")[0])


def without_torch_pins(lines: list[str]) -> list[str]:
    """Asks for torch, torchvision and torchaudio by name alone, and leaves their libraries to them."""
    freed = []
    for line in lines:
        name = package_of(line)
        if TORCH_PACKAGE.fullmatch(name):
            freed.append(name + "".join(line.partition(" --hash")[0].partition(";")[1:]))
        elif not TORCH_LIBRARY.fullmatch(name):
            freed.append(line)
    return freed


def image_pins() -> list[str]:
    return [f"{name}=={package.version}" for name, package in image_packages().items() if is_companion(name)]


def torch_dependencies() -> set[str]:
    """Returns the packages that the image's torch, torchvision and torchaudio need, such as sympy."""
    packages = [package for name, package in image_packages().items() if TORCH_PACKAGE.fullmatch(name)]
    return {requirement_name(line) for package in packages for line in package.requires or [] if "extra" not in line}


def require_image_torch(environment: Environment) -> None:
    """Exits if the environment has another torch after all, or a package that is compiled for another."""
    installed = environment.installed_packages()
    if "torch" in installed:
        sys.exit("--image-torch: another package has brought its own torch. Install that one with pip, not conda.")
    release = re.findall(r"\d+\.\d+", image_packages()["torch"].version)[0]
    for name, package in installed.items():
        for line in package.requires or []:
            pinned = re.match(r"torch *\(?== *(\d+\.\d+)(?!.*\bextra\b)", line)
            if pinned and pinned[1] != release and is_compiled(package) and not local_source_folder(package):
                sys.exit(
                    f"--image-torch: {name} {package.version} is compiled for torch {pinned[1]}, but the image has "
                    f"{release}. Choose a matching release with --with, or leave out --image-torch."
                )
