"""Makes Debian's torch behave as the one of the Python Package Index, which jobs are written for.

Debian builds it without libuv, which the stores of torch.distributed use unless told otherwise, and with MPI, which accelerate
then prefers to gloo.
"""

import os
import sys
from importlib.abc import MetaPathFinder


class DistributedAsPublished(MetaPathFinder):
    """Changes torch's compiled module just before torch.distributed first uses it."""

    def find_spec(self, name, path=None, target=None):
        if name == "torch.distributed.distributed_c10d":
            sys.meta_path.remove(self)
            from torch._C import _distributed_c10d as compiled

            create = compiled.TCPStore.__init__

            def create_without_libuv(store, *args, **options):
                create(store, *args, **{**options, "use_libuv": False})

            compiled.TCPStore.__init__ = create_without_libuv
            del compiled.ProcessGroupMPI
        return None


os.environ.setdefault("USE_LIBUV", "0")
sys.meta_path.insert(0, DistributedAsPublished())
