"""Saves and loads objects that contain tensors, using `torch.distributed.checkpoint`.

An object is pickled with placeholders for its tensors, and each tensor becomes a separate checkpoint entry,
so each process writes and reads only its share. A sharded tensor can be loaded into any number of processes.
A replicated tensor is read by one rank, its owner, which broadcasts it to the others.
"""

from __future__ import annotations

import inspect
import io
import pickle
import warnings
from collections import Counter
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

import torch

from dekuper.torch.codec import from_bytes, to_bytes
from dekuper.torch.errors import TrainingError
from dekuper.torch.ranks import RankGroup
from dekuper.torch.tensors import is_plain_tensor, is_sharded, local_tensor

warnings.filterwarnings("ignore", "torch.distributed is .*in a single process")
warnings.filterwarnings("ignore", "`(save|load)_state_dict` is deprecated", module=__name__)
warnings.filterwarnings("ignore", "TypedStorage is deprecated", module="torch.distributed.checkpoint")


class TensorPlaceholder(NamedTuple):
    """Describes a tensor that was taken out of a pickled object and stored as a separate checkpoint entry."""

    key: str
    shape: tuple[int, ...]
    dtype: torch.dtype
    is_on_host: bool
    owner_rank: int
    placements: Any
    """The DTensor placements of a sharded tensor, or None if the tensor is not sharded."""


class _Pickler(pickle.Pickler):
    def __init__(self, stream: io.BytesIO, to_placeholder: Callable[[Any], Any]) -> None:
        super().__init__(stream, 4)
        self._to_placeholder = to_placeholder

    def persistent_id(self, value: Any) -> Any:
        return self._to_placeholder(value)


class _Unpickler(pickle.Unpickler):
    def __init__(self, data: bytes, to_tensor: Callable[[Any], torch.Tensor]) -> None:
        super().__init__(io.BytesIO(data))
        self._to_tensor = to_tensor

    def persistent_load(self, placeholder: Any) -> torch.Tensor:
        return self._to_tensor(placeholder)


class Packer:
    """Pickles objects, and collects the tensors that this process must write to the checkpoint."""

    def __init__(self, ranks: RankGroup) -> None:
        self.entries: dict[str, torch.Tensor] = {}
        self._ranks = ranks
        self._elements_per_rank = [0] * ranks.size

    def pack(
        self,
        name: str,
        value: Any,
        owner_rank: int = 0,
        keys: Mapping[int, str] | None = None,
        replicated_ids: Any = (),
    ) -> bytes:
        """Pickles `value` without its tensors, and adds the tensors that this rank must write to `entries`.

        `keys` maps the `id` of a tensor to its name in the checkpoint. Tensors in `replicated_ids` are equal
        on all ranks, so each is assigned to the rank with the least to write so far. Every rank writes its
        own shards, and `owner_rank` writes all remaining tensors.
        """
        placeholders: dict[int, tuple[Any, ...]] = {}
        count_by_kind: Counter[str] = Counter()
        # Keep the tensors alive, because Python may reuse the `id` of a freed object.
        keep_alive = []

        def to_placeholder(tensor: Any) -> tuple[Any, ...] | bytes | None:
            if id(tensor) in placeholders or not isinstance(tensor, torch.Tensor):
                return placeholders.get(id(tensor))
            if not is_plain_tensor(tensor) or tensor.numel() == 0:
                inline = io.BytesIO()
                torch.save(tensor, inline)
                return inline.getvalue()
            kind = "shard" if is_sharded(tensor) else "tensor"
            count_by_kind[kind] += 1
            suffix = (keys or {}).get(id(tensor), f"{kind}#{count_by_kind[kind]}")
            key = f"{name}.{suffix}"
            writer = owner_rank
            if id(tensor) in replicated_ids and not is_sharded(tensor):
                writer = self._elements_per_rank.index(min(self._elements_per_rank))
                self._elements_per_rank[writer] += tensor.numel()
            if is_sharded(tensor) or writer == self._ranks.rank:
                self.entries[key] = tensor.detach()
            is_on_host = local_tensor(tensor).device.type == "cpu"
            placements = getattr(tensor, "placements", None)
            placeholders[id(tensor)] = (key, tuple(tensor.shape), tensor.dtype, is_on_host, writer, placements)
            keep_alive.append(tensor)
            return placeholders[id(tensor)]

        stream = io.BytesIO()
        _Pickler(stream, to_placeholder).dump(value)
        return stream.getvalue()

    def add(self, key: str, value: Any) -> None:
        """Stores an object that contains no tensors as one checkpoint entry, which `read_object` can load."""
        self.entries[key] = from_bytes(bytearray(pickle.dumps(value, 4)), torch.uint8)


class Unpacker:
    """Unpickles objects with empty tensors, and then loads the tensors' values from the checkpoint.

    Unpickling can run arbitrary code, so the checkpoint is trusted as much as the training script.
    """

    def __init__(self, folder: Path, ranks: RankGroup) -> None:
        self._folder = folder
        self._ranks = ranks
        self._tensors_to_read: dict[str, torch.Tensor] = {}
        self._tensors_to_broadcast: dict[str, tuple[torch.Tensor, int]] = {}

    def unpack(
        self, data: bytes, allocate: Callable[[TensorPlaceholder], torch.Tensor], is_rank_local: bool = False
    ) -> Any:
        """Unpickles an object, and allocates its tensors for `load_tensors` to fill.

        All ranks must unpack the same objects, except for those marked `is_rank_local`.
        """

        def to_tensor(fields: tuple[Any, ...] | bytes) -> torch.Tensor:
            if isinstance(fields, bytes):
                return torch.load(io.BytesIO(fields), map_location="cpu", weights_only=False)
            placeholder = TensorPlaceholder(*fields)
            if placeholder.key not in allocated:
                tensor = allocated[placeholder.key] = allocate(placeholder)
                owner_rank = (
                    self._ranks.rank
                    if is_rank_local or is_sharded(tensor)
                    else placeholder.owner_rank % self._ranks.size
                )
                if owner_rank == self._ranks.rank:
                    self._tensors_to_read[placeholder.key] = tensor.detach()
                if not is_rank_local and not is_sharded(tensor):
                    self._tensors_to_broadcast[placeholder.key] = (tensor, owner_rank)
            return allocated[placeholder.key]

        allocated: dict[str, torch.Tensor] = {}
        return _Unpickler(data, to_tensor).load()

    def load_tensors(self) -> None:
        """Reads this rank's tensors from the checkpoint, and broadcasts the replicated ones to the other ranks."""
        with self._ranks.propagate_errors():
            _read_entries(self._folder, lambda _: self._tensors_to_read)
        for tensor, owner_rank in self._tensors_to_broadcast.values():
            self._ranks.broadcast(tensor, owner_rank)


def allocate_on_cpu(placeholder: TensorPlaceholder) -> torch.Tensor:
    return torch.empty(placeholder.shape, dtype=placeholder.dtype, device="cpu")


def read_object(folder: Path, key: str) -> Any:
    entries = _read_entries(
        folder, lambda metadata: {key: torch.empty(metadata[key].size, dtype=torch.uint8, device="cpu")}
    )
    return pickle.loads(to_bytes(entries[key]))


def write(folder: Path, entries: dict[str, torch.Tensor], group: Any) -> None:
    """Writes a checkpoint. Returns once every rank has written its entries and rank 0 has written `.metadata`."""
    dcp = import_distributed_checkpoint()
    # Disabling copy-ahead prevents the background writer thread from using the GPU.
    preferred_options = {"sync_files": False, "per_thread_copy_ahead": 0}
    options = {
        name: value for name, value in preferred_options.items() if _accepts_argument(dcp.FileSystemWriter, name)
    }
    save = dcp.save if _accepts_argument(getattr(dcp, "save", None), "no_dist") else dcp.save_state_dict

    class AllRanksSavePlanner(dcp.default_planner.DefaultSavePlanner):  # type: ignore[name-defined]
        def create_local_plan(self) -> Any:
            # torch 1.13 lets only the coordinator write unsharded tensors, so every rank acts as one here.
            self.is_coordinator = True
            return super().create_local_plan()

    writer = dcp.FileSystemWriter(folder, **options)
    save(entries, storage_writer=writer, planner=AllRanksSavePlanner(), process_group=group, no_dist=group is None)


def checkpoint_error_types() -> tuple[type[BaseException], ...]:
    return Exception, import_distributed_checkpoint().CheckpointException


def import_distributed_checkpoint() -> Any:
    """Imports `torch.distributed.checkpoint` on demand, because the import takes about a second."""
    try:
        import torch.distributed.checkpoint as dcp
    except ImportError:  # The module is still private in torch 1.13.
        import torch.distributed._shard.checkpoint as dcp
    return dcp


def _read_entries(folder: Path, select_entries: Callable[[Any], dict[str, torch.Tensor]]) -> dict[str, torch.Tensor]:
    dcp = import_distributed_checkpoint()
    load = dcp.load if _accepts_argument(getattr(dcp, "load", None), "no_dist") else dcp.load_state_dict
    try:
        reader = dcp.FileSystemReader(folder)
        entries = select_entries(reader.read_metadata().state_dict_metadata)
        load(dict(entries), storage_reader=reader, no_dist=True)
    except checkpoint_error_types() as cause:
        raise TrainingError(
            f"{folder} is damaged or incomplete: {summarize_error(cause)}. If the number of processes "
            "has changed, remove `shards: own` from the task. Otherwise start a new run."
        ) from cause
    return entries


def _accepts_argument(function: Any, argument: str) -> bool:
    return function is not None and argument in inspect.signature(function).parameters


def summarize_error(error: BaseException) -> str:
    """Returns the first line of an error's message. If several ranks failed, it uses the first rank's error."""
    rank_failures = list(getattr(error, "failures", {}).values())
    if rank_failures:
        first = rank_failures[0]
        error = first[0] if isinstance(first, tuple) else first
    return str(error).partition("\n")[0] or type(error).__name__
