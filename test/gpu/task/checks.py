"""The task of `npm run test:gpu`. Each check has processes of its own, so that one that fails or hangs hides no other."""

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

KIND, GPUS = os.environ["DEVICE"], int(os.environ["GPUS"])
IS_REAL = KIND == "cuda"
# The local market's own torch comes without compilers.
CAN_RUN = {
    "tools": bool(os.environ["TRIED_IMAGE"]),
    "extension": bool(os.environ["TRIED_IMAGE"]),
    "compile": not IS_REAL or bool(shutil.which("gcc")),
}
# With plain processes, the variable names this task's cards.
CARDS = os.environ.get("CUDA_VISIBLE_DEVICES", "").replace(",", " ").split() or range(GPUS)
SECONDS = 450

ADD_ONE = """
__global__ void add(float *numbers) { numbers[threadIdx.x] += 1; }
void add_one(torch::Tensor numbers) { add<<<1, numbers.numel()>>>(numbers.data_ptr<float>()); }
"""


def tools():
    ctypes.CDLL("libibverbs.so.1")
    missing = [name for name in ("git", "g++", "nvcc") if shutil.which(name) is None]
    assert not missing, f"the image lacks {missing}"
    assert os.getuid() or Path("/workspace/checks.py").exists(), f"/workspace has {os.listdir('/workspace')}"


def kernel():
    numbers = torch.randint(4, (512, 512)).float()
    for index in range(GPUS):
        there = numbers.to(torch.device(KIND, index))
        assert torch.equal((there @ there).cpu(), numbers @ numbers), f"GPU {index} computes wrong numbers"


def compiled():
    def curve(numbers):
        return numbers.sin() + numbers.cos()

    numbers = torch.randn(1024, device=KIND)
    # The local market's image has no compiler.
    torch.testing.assert_close(
        torch.compile(curve, backend="inductor" if IS_REAL else "eager")(numbers), curve(numbers)
    )


def extension():
    from torch.utils.cpp_extension import load_inline

    os.environ.pop("TORCH_CUDA_ARCH_LIST", None)  # Builds only for the GPUs here.
    built = load_inline("add_one", "void add_one(torch::Tensor numbers);", ADD_ONE, functions=["add_one"])
    numbers = torch.zeros(32, device=KIND)
    built.add_one(numbers)
    assert numbers.sum().item() == 32


def join_group():
    if IS_REAL:
        torch.cuda.set_device(int(os.environ["LOCAL_RANK"]))
    dist.init_process_group("nccl" if IS_REAL else "gloo")
    return dist.get_world_size()


def nccl():
    size = join_group()
    numbers = torch.full((2**22,), dist.get_rank() + 1.0, device=KIND)
    dist.all_reduce(numbers)
    assert numbers.eq(size * (size + 1) / 2).all()
    dist.destroy_process_group()


def train(batches_of):
    """Trains a model under FSDP2, and returns a digest of its weights."""
    mesh = init_device_mesh(KIND, (join_group(),))
    torch.manual_seed(7)
    model = nn.Sequential(nn.Linear(64, 256), nn.GELU(), nn.Linear(256, 8)).to(KIND)
    for part in (model[0], model[2], model):
        fully_shard(part, mesh=mesh)
    optimizer = torch.optim.AdamW(model.parameters(), 0.003)
    data = torch.randn(200, 32, 64)

    def loss_of(batch):
        batch = batch.to(KIND)
        return nn.functional.mse_loss(model(batch), batch[:, :8] + 3)

    with torch.no_grad():
        before = loss_of(data[0]).item()
    model.reshard()
    for batch in batches_of(model, optimizer, data[1:]):
        optimizer.zero_grad()
        loss_of(batch).backward()
        optimizer.step()
    weights = [value.full_tensor().tolist() for value in model.state_dict().values()]
    with torch.no_grad():
        after = loss_of(data[0]).item()
    print(f"loss {before:.3f}, then {after:.3f}")
    assert after < before / 2
    dist.destroy_process_group()
    return hashlib.sha256(repr(weights).encode()).hexdigest()


def fsdp():
    train(lambda model, optimizer, data: data[:60])


def across():
    def batches_of(model, optimizer, data):
        for batch in dekuper.torch.across(model, optimizer, data, steps=200, sync_every=5):
            time.sleep(0.05)  # Or one provider would make all steps before the other begins.
            yield batch

    Path(os.environ["DIGEST_FILE"]).write_text(train(batches_of))


def start(name, processes=None, **env):
    torchrun = ["-m", "torch.distributed.run", "--standalone", f"--nproc-per-node={processes}"] if processes else []
    return subprocess.Popen(
        ["timeout", "--verbose", "--kill-after=30", str(SECONDS), sys.executable, *torchrun, __file__],
        env={**os.environ, **env, "CHECK": name},
    )


def run_as_two_providers():
    """Two process groups play the providers, at two addresses of this pod. With a single GPU, they share it."""
    folder = Path(tempfile.mkdtemp())
    groups = [
        start(
            "across",
            1,
            DEKUPER_PROVIDERS="2",
            DEKUPER_PROVIDER=str(index),
            NODE_IPS="127.0.0.2,127.0.0.3",
            CUDA_VISIBLE_DEVICES=str(CARDS[index % GPUS]),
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


def result_of(name):
    if not CAN_RUN.get(name, True):
        return "skipped"
    if name == "dekuper.torch":
        return "passed" if run_as_two_providers() else "failed"
    return "failed" if start(name, GPUS if name in ("nccl", "fsdp") else None).wait() else "passed"


def main():
    locked = resource.getrlimit(resource.RLIMIT_MEMLOCK)[0]
    print(f"torch {torch.__version__}, CUDA {torch.version.cuda}, user {os.getuid()}, locked memory {locked}")
    results = []
    for name in sys.argv[1:]:
        results.append(result_of(name))
        print(f"check {name}: {results[-1]}")
    sys.exit("failed" in results)


CHECKS = {check.__name__: check for check in (tools, kernel, extension, nccl, fsdp, across)} | {"compile": compiled}
CHECKS.get(os.environ.get("CHECK", ""), main)()
