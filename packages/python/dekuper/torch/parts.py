"""Saves and restores the state of the model, the optimizer, the random generators and the script's other objects."""

from __future__ import annotations

import random
import sys
from collections.abc import Iterable, Mapping
from functools import partial
from typing import Any

import torch

from dekuper.torch.archive import Packer, TensorPlaceholder, Unpacker
from dekuper.torch.errors import TrainingError, refuse_unless_allowed
from dekuper.torch.ranks import RankGroup
from dekuper.torch.tensors import in_memory_order, is_plain_tensor, is_sharded, local_size_bytes, local_tensor

ZERO_OPTIMIZER_ADVICE = (
    "dekuper.torch does not support it. Use a plain optimizer, and FSDP2 (fully_shard) to shard its state."
)
"""The error message for ZeroRedundancyOptimizer, whose state cannot be saved rank by rank."""
SMALL_FROZEN_BYTES = 2**16
"""Frozen tensors are always checkpointed if their total size is at most this, or that of the trainable ones."""


def unwrap_model(model: torch.nn.Module) -> torch.nn.Module:
    """Returns the model inside any DDP and `torch.compile` wrappers.

    Raises TrainingError for FSDP1 and DeepSpeed.
    """
    classes = {kind.__name__ for part in (*model.modules(), *model.parameters()) for kind in type(part).__mro__}
    unsupported = classes & {"FullyShardedDataParallel", "FlatParameter", "DeepSpeedEngine"}
    if unsupported:
        raise TrainingError(f"dekuper.torch cannot sync or save a {min(unsupported)}. Use DDP, or FSDP2 (fully_shard).")
    if isinstance(model, torch.nn.parallel.DistributedDataParallel):
        return unwrap_model(model.module)
    return unwrap_model(model._orig_mod) if hasattr(model, "_orig_mod") else model


class TrainingState:
    """The model and the other stateful objects that go into a checkpoint.

    Its methods are collective: all ranks must call them in the same order.
    """

    def __init__(self, model: torch.nn.Module, components: Mapping[str, Any], ranks: RankGroup) -> None:
        """Records the checksums of the frozen tensors, so it must run before a checkpoint is loaded.

        Raises TrainingError if one of the components cannot be saved.
        """
        self.model = unwrap_model(model)
        self._ranks = ranks
        self._components = {name: part for name, part in components.items() if name != "model"}
        self._fsdp_modules = [
            module for module in self.model.modules() if hasattr(module, "set_requires_gradient_sync")
        ]
        self.reshard()
        self.trainable_parameters = [parameter for parameter in self.model.parameters() if parameter.requires_grad]
        if not self.trainable_parameters:
            raise TrainingError("The model has no parameter that requires a gradient.")
        self.device = local_tensor(self.trainable_parameters[0]).device
        state = self.model.state_dict(keep_vars=True)
        frozen = {
            name: value for name, value in state.items() if isinstance(value, torch.Tensor) and not value.requires_grad
        }
        is_large = _total_bytes(frozen.values()) > max(SMALL_FROZEN_BYTES, _total_bytes(self.trainable_parameters))
        self.frozen_checksums = {name: _checksum(value) for name, value in frozen.items()} if is_large else {}
        """The checksums of the frozen tensors that checkpoints omit, by name.

        The script recreates these tensors whenever it starts, as it does with the base model for LoRA.
        """
        with ranks.propagate_errors():
            for name, part in self._components.items():
                try:
                    Packer(ranks).pack(name, part.state_dict())
                except Exception as cause:
                    reason = ZERO_OPTIMIZER_ADVICE if hasattr(part, "consolidate_state_dict") else cause
                    raise TrainingError(f"Cannot save the {name}, a {type(part).__name__}: {reason}") from cause

    def reshard(self) -> None:
        """Frees the unsharded parameters that FSDP retains after a forward-only pass, such as validation."""
        for module in self._fsdp_modules:
            module.reshard()

    def pack(self, packer: Packer) -> dict[str, bytes]:
        """Pickles the state of the model and of each component.

        A frozen tensor is omitted for as long as its checksum stays the same. Once it has changed on any
        rank, it is included in every later checkpoint.
        """
        state = self.model.state_dict(keep_vars=True)
        names = [name for name in self.frozen_checksums if name in state]
        changes = self._ranks.all_reduce_max(*(_checksum(state[name]) != self.frozen_checksums[name] for name in names))
        for name, has_changed in zip(names, changes):
            if has_changed:
                del self.frozen_checksums[name]
            else:
                del state[name]
        keys = {id(value): name for name, value in state.items()}
        packed = {
            "model": packer.pack("model", state, keys=keys, replicated_ids=set(map(id, self.trainable_parameters)))
        }
        for name, part in self._components.items():
            state = part.state_dict()
            parameter_states = state.get("state", {}).items() if name == "optimizer" else ()
            keys = {
                id(value): f"{index}.{kind}"
                for index, values in parameter_states
                for kind, value in _dict_items(values)
            }
            packed[name] = packer.pack(name, state, keys=keys, replicated_ids=keys)
        return packed

    def unpack(self, packed: Mapping[str, bytes], unpacker: Unpacker, only_model: bool) -> None:
        """Restores a checkpoint directly into the model's tensors, which avoids a second copy in memory."""
        current_state = {f"model.{name}": value for name, value in self.model.state_dict(keep_vars=True).items()}
        groups = self._components["optimizer"].param_groups
        allocate = partial(
            self._allocate_tensor, current_state, [parameter for group in groups for parameter in group["params"]]
        )
        names = [name for name in self._names_to_load(only_model) if name in packed]
        states = {name: unpacker.unpack(packed[name], allocate) for name in names}
        unpacker.load_tensors()
        self.load(states, only_model)

    def load(self, states: Mapping[str, Any], only_model: bool = False) -> None:
        for name in self._names_to_load(only_model):
            try:
                load = self._load_model if name == "model" else self._components[name].load_state_dict
                load(states[name])
            except (KeyError, RuntimeError, ValueError) as cause:
                raise _mismatch_error(name) from cause

    def require_same_frozen(self, checksums: Mapping[str, int]) -> None:
        """Compares the frozen tensors with those of a checkpoint. A checksum of 0 may be that of a sharded one."""
        for name, saved in checksums.items():
            if saved and self.frozen_checksums.get(name, 0) not in (0, saved):
                refuse_unless_allowed(
                    "frozen-changed",
                    f"The frozen {name} is not saved, and differs from the last start's. Load or seed it the same way.",
                )

    def _names_to_load(self, only_model: bool) -> list[str]:
        return ["model"] if only_model else ["model", *self._components]

    def _load_model(self, state: Mapping[str, Any]) -> None:
        current_state = self.model.state_dict(keep_vars=True)
        required = {name for name, value in current_state.items() if getattr(value, "requires_grad", False)}
        if not required <= state.keys() <= current_state.keys():
            raise KeyError(min((required - state.keys()) | (state.keys() - current_state.keys())))
        self.model.load_state_dict(state, strict=False)

    def _allocate_tensor(
        self, current_state: Mapping[str, Any], parameters: list[torch.Tensor], placeholder: TensorPlaceholder
    ) -> torch.Tensor:
        """Returns the tensor into which a checkpoint entry is loaded.

        Trainable parameters are loaded in place. Buffers and optimizer state take the layout of the
        corresponding model tensor, so they are sharded correctly even if the number of processes has changed.
        Any other tensor is allocated as it was saved.
        """
        part, index = placeholder.key.split(".")[:2]
        template: Any = current_state.get(placeholder.key)
        if is_plain_tensor(template) and template.requires_grad:
            if template.shape != placeholder.shape:
                raise _mismatch_error(part)
            return template
        if part == "optimizer" and index.isdigit() and int(index) < len(parameters):
            template = parameters[int(index)]
        if is_plain_tensor(template) and template.shape == placeholder.shape and placeholder.shape:
            return torch.empty_like(template, dtype=placeholder.dtype, device="cpu" if placeholder.is_on_host else None)
        template = template if is_sharded(template) else next(filter(is_sharded, self.trainable_parameters), None)
        if placeholder.placements and template is not None:
            from torch.distributed.tensor import empty

            return empty(
                placeholder.shape,
                dtype=placeholder.dtype,
                device_mesh=template.device_mesh,
                placements=placeholder.placements,
            )
        return torch.empty(
            placeholder.shape, dtype=placeholder.dtype, device="cpu" if placeholder.is_on_host else self.device
        )


def random_state() -> dict[str, Any]:
    """Returns the states of this process's global random number generators."""
    state = {"python": random.getstate(), "torch": torch.get_rng_state()}
    if "numpy.random" in sys.modules:
        kind, keys, *rest = sys.modules["numpy.random"].get_state()
        state["numpy"] = (kind, keys.tolist(), *rest)
    if torch.cuda.is_initialized():
        state["cuda"] = torch.cuda.get_rng_state()
    return state


def set_random_state(state: Mapping[str, Any]) -> None:
    random.setstate(state["python"])
    torch.set_rng_state(state["torch"])
    if "numpy" in state and "numpy.random" in sys.modules:
        sys.modules["numpy.random"].set_state(state["numpy"])
    if "cuda" in state and torch.cuda.is_initialized():
        torch.cuda.set_rng_state(state["cuda"])


def _mismatch_error(name: str) -> TrainingError:
    return TrainingError(f"The {name} does not fit the checkpoint. Start a new run.")


def _dict_items(values: Any) -> Iterable[tuple[Any, Any]]:
    return values.items() if isinstance(values, dict) else ()


def _total_bytes(tensors: Iterable[torch.Tensor]) -> int:
    """Returns the total size of the tensors, including the shards held by other processes."""
    return sum(tensor.numel() * tensor.element_size() for tensor in tensors)


def _checksum(tensor: torch.Tensor) -> int:
    if not is_plain_tensor(tensor) or local_size_bytes(tensor) == 0:
        return 0
    raw = in_memory_order(tensor).reshape(-1).view(torch.uint8)
    words = raw.view(torch.int32) if len(raw) % 4 == raw.storage_offset() % 4 == 0 else raw
    return words.sum(dtype=torch.int32).item()
