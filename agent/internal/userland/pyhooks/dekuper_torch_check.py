"""Reports to the pod's agent when a GPU task is about to run on the CPU because its torch cannot use the GPUs.

This module is loaded into every Python process of the task, so it checks the torch that is actually imported.
A working torch is left unmodified. CUDA is never initialized in this process, because that would break
forking and later changes to CUDA_VISIBLE_DEVICES.
"""

from __future__ import annotations

import os
import sys

TYPE_CHECKING = False  # Importing `typing` would slow down each start of Python.
if TYPE_CHECKING:
    from importlib.machinery import ModuleSpec
    from subprocess import Popen
    from typing import Any

# This environment variable names the file that problems are reported in. If it is unset, the check is
# disabled.
REPORT_PATH_VARIABLE = "DEKUPER_TORCH_CHECK"
# This environment variable caches a successful driver probe, so that child processes need not repeat it.
DRIVER_STATUS_VARIABLE = "DEKUPER_TORCH_DRIVER"
# A program that imports one of these may use it for the GPU work, and torch only to load data or weights.
OTHER_GPU_FRAMEWORKS = (
    "jax",
    "tensorflow",
    "cupy",
    "paddle",
    "onnxruntime",
    "tensorrt",
    "llama_cpp",
    "ctranslate2",
    "mxnet",
)
DRIVER_PROBE_TIMEOUT_SECONDS = 60
# How long to wait after reporting a problem. The agent normally terminates the task well within this time.
TERMINATION_WAIT_SECONDS = 10

DRIVER_PROBE_SCRIPT = """
import ctypes
try:
    cuda = ctypes.CDLL("libcuda.so.1")
except OSError:
    print(0, -1)
else:
    version = ctypes.c_int()
    cuda.cuDriverGetVersion(ctypes.byref(version))
    print(version.value, cuda.cuInit(0))
"""
LIBCUDA_NOT_FOUND = -1
CUDA_ERROR_NO_DEVICE = 100


class TorchFinder:
    """An import hook that lets the regular finders locate torch, and checks its GPU support once it has loaded."""

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        if name != "torch":
            return None
        other_finders = sys.meta_path[sys.meta_path.index(self) + 1 :]
        specs = (finder.find_spec(name, path, target) for finder in other_finders if hasattr(finder, "find_spec"))
        spec = next((found for found in specs if found is not None), None)
        loader: Any = spec.loader if spec else None
        if hasattr(loader, "get_filename"):
            load = loader.exec_module
            loader.exec_module = lambda module: load_and_check_torch(load, module)
        return spec


def load_and_check_torch(load: Any, torch: Any) -> None:
    import contextlib

    if torch.__name__ != "torch" or not os.environ.get(REPORT_PATH_VARIABLE):
        load(torch)
        return
    # Probe the driver in a subprocess while torch loads, so that the two delays overlap.
    probe = start_driver_probe()
    try:
        load(torch)
    finally:
        driver = read_driver_status(probe)
    # A project's own module may also be named `torch`, and lack the attributes that the check reads.
    with contextlib.suppress(AttributeError):
        problem = diagnose_gpu_problem(torch, driver)
        if problem is not None and not torch.cuda.is_available():
            fail_on_first_use(torch, *problem)


def start_driver_probe() -> Popen[bytes] | None:
    import subprocess

    if DRIVER_STATUS_VARIABLE in os.environ:
        return None
    try:
        command = [sys.executable, "-I", "-S", "-c", DRIVER_PROBE_SCRIPT]
        return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    except OSError:
        return None


def read_driver_status(probe: Popen[bytes] | None) -> tuple[int, int] | None:
    """Returns the driver's CUDA version, such as 12080, and the error code of `cuInit`.

    Returns None if the probe failed or timed out.
    """
    import subprocess

    try:
        text = (
            os.environ.get(DRIVER_STATUS_VARIABLE, "")
            if probe is None
            else probe.communicate(timeout=DRIVER_PROBE_TIMEOUT_SECONDS)[0].decode()
        )
        version, error = (int(word) for word in text.split())
    except (ValueError, subprocess.TimeoutExpired):
        if probe is not None:
            probe.kill()
        return None
    if error == 0:
        os.environ[DRIVER_STATUS_VARIABLE] = f"{version} 0"
    return version, error


def diagnose_gpu_problem(torch: Any, driver: tuple[int, int] | None) -> tuple[str, str] | None:
    """Returns a reason code and a message for the user if torch cannot use the GPUs, and otherwise None."""
    name = f"torch {torch.__version__}"
    torch_cuda = torch.version.cuda
    if torch_cuda is None:
        return (
            "no-gpu-cpu-build",
            f"{name} in {os.path.dirname(torch.__file__)} is a build for the CPU. Install one for CUDA.",
        )
    if driver is None:
        return None
    version, error = driver
    if error == LIBCUDA_NOT_FOUND:
        return (
            "no-gpu",
            f"{name} does not find the driver's libcuda.so.1. LD_LIBRARY_PATH must keep the image's folders.",
        )
    major = int(torch_cuda.split(".")[0])
    if 0 < version // 1000 < major:
        driver_cuda = f"{version // 1000}.{version % 1000 // 10}"
        advice = f"Set `cuda: {major}.0` below `resources`, or install a torch for CUDA {driver_cuda}."
        return (
            "no-gpu-old-driver",
            f"{name} is built for CUDA {torch_cuda}, and the driver runs only {driver_cuda}. {advice}",
        )
    visible = os.environ.get("CUDA_VISIBLE_DEVICES")
    if error == CUDA_ERROR_NO_DEVICE and visible is not None:
        return "no-gpu", f"CUDA_VISIBLE_DEVICES={visible} names none of them. The first has the number 0."
    if error != 0:
        return "no-gpu", f"The driver does not start: CUDA error {error}. Try another provider."
    return None


def fail_on_first_use(torch: Any, reason: str, message: str) -> None:
    """Patches torch so that the task fails as soon as it tries to compute with it.

    Importing torch is harmless, because many programs do so without needing a GPU. The task fails when its
    own code calls `torch.cuda.is_available`, or at a forward or backward pass.

    A program that hides the GPUs on purpose or uses XLA is exempt. One that has imported another GPU
    framework fails only at a backward pass, which shows that it really trains with torch.
    """
    import functools

    def fail_unless_intended(exempt_frameworks: tuple[str, ...]) -> None:
        are_gpus_hidden = os.environ.get("CUDA_VISIBLE_DEVICES") in ("", "-1")
        if not are_gpus_hidden and not any(name in sys.modules for name in ("torch_xla", *exempt_frameworks)):
            report_and_exit(reason, message)

    is_available = torch.cuda.is_available
    backward = torch.autograd.backward

    @functools.wraps(is_available)
    def checked_is_available() -> Any:
        # Ignore calls from installed libraries, because many of them check for CUDA when they are imported.
        caller = sys._getframe(1).f_code.co_filename
        if "-packages/" not in caller and not caller.startswith(os.path.dirname(torch.__file__) + "/"):
            fail_unless_intended(OTHER_GPU_FRAMEWORKS)
        return is_available()

    @functools.wraps(backward)
    def checked_backward(*arguments: Any, **options: Any) -> Any:
        fail_unless_intended(())
        return backward(*arguments, **options)

    def before_forward(module: Any, _: Any) -> None:
        # Ignore modules without parameters, such as a data loader's transforms, which normally run on the
        # CPU.
        if next(module.parameters(), None) is not None:
            fail_unless_intended(OTHER_GPU_FRAMEWORKS)
            hook.remove()

    torch.cuda.is_available = checked_is_available
    torch.autograd.backward = checked_backward
    hook = torch.nn.modules.module.register_module_forward_pre_hook(before_forward)


def report_and_exit(reason: str, message: str) -> None:
    """Writes the problem to the report file atomically, and waits for the agent to terminate the task."""
    import contextlib
    import time

    path = os.environ.get(REPORT_PATH_VARIABLE)
    if not path:
        return
    with contextlib.suppress(Exception):
        sys.stdout.flush()
    temporary = f"{path}.{os.getpid()}"
    with open(temporary, "w", encoding="utf-8") as file:
        file.write(f"{reason} {message}")
    os.replace(temporary, path)
    time.sleep(TERMINATION_WAIT_SECONDS)
    os._exit(1)


if os.environ.get(REPORT_PATH_VARIABLE):
    sys.meta_path.insert(0, TorchFinder())
