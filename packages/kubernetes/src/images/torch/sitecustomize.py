"""Makes Debian's torch behave as the one of the Python Package Index, which jobs are written for.

Debian builds it without libuv, which the stores of torch.distributed use unless told otherwise, and with MPI, which accelerate
then prefers to gloo. Its release 2.6 also lacks a few lines with which later ones run FSDP2 on CPUs.
"""

import os
import sys
from importlib.abc import MetaPathFinder


def is_debians_torch() -> bool:
    """A job may install another torch, which needs no patch."""
    return (sys.modules["torch"].__file__ or "").startswith("/usr/lib/python3/")


class DistributedAsPublished(MetaPathFinder):
    """Changes torch's compiled module just before torch.distributed first uses it."""

    def find_spec(self, name, path=None, target=None):
        if name == "torch.distributed.distributed_c10d":
            sys.meta_path.remove(self)
            if not is_debians_torch():
                return
            from torch._C import _distributed_c10d as compiled

            create = compiled.TCPStore.__init__

            def create_without_libuv(store, *args, **options):
                create(store, *args, **{**options, "use_libuv": False})

            compiled.TCPStore.__init__ = create_without_libuv
            del compiled.ProcessGroupMPI


class FsdpOnCpus(MetaPathFinder):
    """Changes nothing until a job imports FSDP2."""

    def find_spec(self, name, path=None, target=None):
        if name == "torch.distributed.fsdp._fully_shard._fsdp_param_group":
            sys.meta_path.remove(self)
            if not is_debians_torch():
                return
            import torch
            from torch.distributed.fsdp._fully_shard import _fsdp_collectives as collectives

            def divide_factors(shards, copies, dtype):
                """Lets FSDP2 sum and then divide, because gloo cannot average."""
                return 1, shards.size() * (1 if copies is None else copies.size())

            def copy_out(*args, out, **options):
                """Autograd must not take a parameter that is gathered again for a changed one."""
                torch.split_with_sizes_copy(*args, out=[tensor.data for tensor in out], **options)

            torch.ops.fsdp.split_with_sizes_copy = copy_out
            torch.cpu.Stream.record_event = torch.cpu.Stream.wait_event = lambda stream, event=None: None
            collectives._get_gradient_divide_factors = divide_factors


os.environ.setdefault("USE_LIBUV", "0")
sys.meta_path[:0] = [DistributedAsPublished(), FsdpOnCpus()]
