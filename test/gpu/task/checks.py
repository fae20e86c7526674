"""The GPU checks that `npm run test:gpu` runs as a task.

Each check runs in its own processes, so that a crash or hang does not affect the other checks.
"""

import ctypes
import hashlib
import os
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import dekuper.torch
import torch
import torch.distributed as dist
from torch import nn
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard

DEVICE_TYPE = os.environ["DEVICE"]
GPU_COUNT = int(os.environ["GPUS"])
HAS_REAL_GPUS = DEVICE_TYPE == "cuda"
# The default image of the local market has no nvcc, so some checks need a different image.
CAN_RUN_CHECK = {
    "tools": bool(os.environ["TRIED_IMAGE"]),
    "extension": bool(os.environ["TRIED_IMAGE"]),
}
# When tasks run as plain processes instead of containers, CUDA_VISIBLE_DEVICES lists this task's GPUs.
GPU_IDS = os.environ.get("CUDA_VISIBLE_DEVICES", "").replace(",", " ").split() or range(GPU_COUNT)
CHECK_TIMEOUT_SECONDS = 450

ADD_ONE_CUDA_SOURCE = """
__global__ void add(float *numbers) { numbers[threadIdx.x] += 1; }
void add_one(torch::Tensor numbers) { add<<<1, numbers.numel()>>>(numbers.data_ptr<float>()); }
"""


def check_build_tools():
    ctypes.CDLL("libibverbs.so.1")
    missing = [name for name in ("git", "g++", "nvcc") if shutil.which(name) is None]
    assert not missing, f"the image lacks {missing}"
    assert os.getuid() or Path("/workspace/checks.py").exists(), f"/workspace has {os.listdir('/workspace')}"


def check_matmul_kernel():
    numbers = torch.randint(4, (512, 512)).float()
    for index in range(GPU_COUNT):
        on_device = numbers.to(torch.device(DEVICE_TYPE, index))
        assert torch.equal((on_device @ on_device).cpu(), numbers @ numbers), f"GPU {index} computes wrong numbers"


def check_torch_compile():
    def sin_plus_cos(numbers):
        return numbers.sin() + numbers.cos()

    numbers = torch.randn(1024, device=DEVICE_TYPE)
    # Use the eager backend on CPUs, because Inductor needs a compiler that the local market's image for CPUs lacks.
    torch.testing.assert_close(
        torch.compile(sin_plus_cos, backend="inductor" if HAS_REAL_GPUS else "eager")(numbers), sin_plus_cos(numbers)
    )


def check_cuda_extension():
    from torch.utils.cpp_extension import load_inline

    # Without this variable, torch compiles only for the GPUs in this machine.
    os.environ.pop("TORCH_CUDA_ARCH_LIST", None)
    built = load_inline("add_one", "void add_one(torch::Tensor numbers);", ADD_ONE_CUDA_SOURCE, functions=["add_one"])
    numbers = torch.zeros(32, device=DEVICE_TYPE)
    built.add_one(numbers)
    assert numbers.sum().item() == 32


def join_process_group():
    if HAS_REAL_GPUS:
        torch.cuda.set_device(int(os.environ["LOCAL_RANK"]))
    dist.init_process_group("nccl" if HAS_REAL_GPUS else "gloo")
    return dist.get_world_size()


def check_nccl():
    size = join_process_group()
    numbers = torch.full((2**22,), dist.get_rank() + 1.0, device=DEVICE_TYPE)
    dist.all_reduce(numbers)
    assert numbers.eq(size * (size + 1) / 2).all()
    dist.destroy_process_group()


def train(make_batches):
    """Trains a model under FSDP2, and returns a digest of its weights."""
    mesh = init_device_mesh(DEVICE_TYPE, (join_process_group(),))
    torch.manual_seed(7)
    model = nn.Sequential(nn.Linear(64, 256), nn.GELU(), nn.Linear(256, 8)).to(DEVICE_TYPE)
    for part in (model[0], model[2], model):
        fully_shard(part, mesh=mesh)
    optimizer = torch.optim.AdamW(model.parameters(), 0.003)
    data = torch.randn(200, 32, 64)

    def compute_loss(batch):
        batch = batch.to(DEVICE_TYPE)
        return nn.functional.mse_loss(model(batch), batch[:, :8] + 3)

    with torch.no_grad():
        before = compute_loss(data[0]).item()
    model.reshard()
    for batch in make_batches(model, optimizer, data[1:]):
        optimizer.zero_grad()
        compute_loss(batch).backward()
        optimizer.step()
    weights = [value.full_tensor().tolist() for value in model.state_dict().values()]
    with torch.no_grad():
        after = compute_loss(data[0]).item()
    print(f"loss {before:.3f}, then {after:.3f}")
    assert after < before / 2
    dist.destroy_process_group()
    return hashlib.sha256(repr(weights).encode()).hexdigest()


def check_fsdp():
    train(lambda model, optimizer, data: data[:60])


def check_across():
    def make_batches(model, optimizer, data):
        for batch in dekuper.torch.across(model, optimizer, data, steps=200, sync_every=5):
            # Slow down the steps, so that one provider cannot finish them all before the other starts.
            time.sleep(0.05)
            yield batch

    Path(os.environ["DIGEST_FILE"]).write_text(train(make_batches))


def start_check(name, processes=None, **env):
    torchrun = ["-m", "torch.distributed.run", "--standalone", f"--nproc-per-node={processes}"] if processes else []
    return subprocess.Popen(
        ["timeout", "--verbose", "--kill-after=30", str(CHECK_TIMEOUT_SECONDS), sys.executable, *torchrun, __file__],
        env={**os.environ, **env, "CHECK": name},
    )


def run_as_two_providers():
    """Simulates two providers on loopback addresses, and returns whether they end with the same weights.

    If the pod has only one GPU, they share it.
    """
    folder = Path(tempfile.mkdtemp())
    groups = [
        start_check(
            "across",
            1,
            DEKUPER_PROVIDERS="2",
            DEKUPER_PROVIDER=str(index),
            NODE_IPS="127.0.0.2,127.0.0.3",
            CUDA_VISIBLE_DEVICES=str(GPU_IDS[index % GPU_COUNT]),
            CHECKPOINT_DIR=tempfile.mkdtemp(),
            DIGEST_FILE=str(folder / str(index)),
        )
        for index in range(2)
    ]
    if [group.wait() for group in groups] != [0, 0]:
        return False
    digests = [path.read_text() for path in folder.iterdir()]
    print("the providers' weights:", *digests)
    return digests[0] == digests[1]


def run_check(name):
    if not CAN_RUN_CHECK.get(name, True):
        return "skipped"
    if name == "dekuper.torch":
        return "passed" if run_as_two_providers() else "failed"
    return "failed" if start_check(name, GPU_COUNT if name in ("nccl", "fsdp") else None).wait() else "passed"


def main():
    locked = resource.getrlimit(resource.RLIMIT_MEMLOCK)[0]
    print(f"torch {torch.__version__}, CUDA {torch.version.cuda}, user {os.getuid()}, locked memory {locked}")
    results = []
    for name in sys.argv[1:]:
        results.append(run_check(name))
        print(f"check {name}: {results[-1]}")
    sys.exit(1 if "failed" in results else 0)


CHECKS = {
    "tools": check_build_tools,
    "kernel": check_matmul_kernel,
    "compile": check_torch_compile,
    "extension": check_cuda_extension,
    "nccl": check_nccl,
    "fsdp": check_fsdp,
    "across": check_across,
}
CHECKS.get(os.environ.get("CHECK", ""), main)()
