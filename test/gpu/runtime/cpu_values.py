"""Gives values to the tensors of the stand-in runtime, whose kernels do nothing.

Each operator first takes its whole CUDA path, with its checks, its choice of a kernel and that kernel's launch. Then the CPU
computes the same operator in the same memory, so that programs that read a loss or a token can continue.
"""

import ctypes
from typing import Any

import torch
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils._pytree import tree_leaves, tree_map, tree_map_only

LAUNCHES = ctypes.c_uint.in_dll(ctypes.CDLL("libcuda.so.1"), "stand_in_launches")
BLIND_READS = ctypes.c_uint.in_dll(ctypes.CDLL(None), "stand_in_blind_reads")
CPU = torch.device("cpu")
aten = torch.ops.aten


def on_cpu(value: Any) -> Any:
    """Returns a CPU tensor that shares the memory of a CUDA tensor."""
    if isinstance(value, torch.device):
        return CPU
    if not (isinstance(value, torch.Tensor) and value.is_cuda):
        return value
    storage = value.untyped_storage()
    memory = torch._C._construct_storage_from_data_pointer(storage.data_ptr(), CPU, storage.nbytes())
    return torch.empty(0, dtype=value.dtype).set_(memory, value.storage_offset(), value.shape, value.stride())


def compute(operator: Any, given: dict[str, Any]) -> Any:
    """Returns the operator's first results. Those that only CUDA computes, such as fused attention's gradients, are left out."""
    if operator._schema.name.startswith("aten::_scaled_dot_product") and "grad_out" not in str(operator._schema):
        inputs = [given.get(name) for name in ("query", "key", "value", "attn_bias")]
        settings = {name: given[name] for name in ("is_causal", "scale") if name in given}
        return aten._scaled_dot_product_attention_math(*inputs, **settings, enable_gqa=True)[0]
    if given.get("half_to_float"):
        given |= {"self": given["self"].float(), "half_to_float": False}
    positional = [given.pop(one.name) for one in operator._schema.arguments if one.name in given and not one.kwarg_only]
    try:
        return operator(*positional, **given)
    except NotImplementedError:
        return ()


def fill(results: Any, computed: Any) -> None:
    values = tree_leaves(computed)
    for tensor in tree_leaves(results):
        own = values.pop(0) if values else None
        if isinstance(tensor, torch.Tensor):
            on_cpu(tensor).copy_(own if own is not None and own.shape == tensor.shape else torch.zeros(()))


class CpuValues(TorchDispatchMode):
    @classmethod
    def ignore_compile_internals(cls) -> bool:
        return True  # or torch.compile would compile nothing

    def __torch_dispatch__(self, operator: Any, types: Any, args: tuple = (), kwargs: Any = None) -> Any:
        LAUNCHES.value = BLIND_READS.value = 0
        kwargs, schema = kwargs or {}, operator._schema
        if operator.is_view or operator.namespace == "c10d":
            return operator(*args, **kwargs)
        given = dict(zip((one.name for one in schema.arguments), args)) | kwargs
        written = tree_leaves([given.get(one.name) for one in schema.arguments if one.is_write])
        before = [(on_cpu(one), on_cpu(one).clone()) for one in written if one is not None and one.numel()]
        try:
            results = operator(*args, **kwargs)
        except (IndexError, RuntimeError):
            # After a blind read, the operator has worked with wrong sizes.
            if not BLIND_READS.value:
                raise
            results = written[0] if written else None
        if not LAUNCHES.value:
            return results
        LAUNCHES.value = 0
        for tensor, values in before:
            tensor.copy_(values)
        computed = compute(operator, tree_map(on_cpu, given))
        if BLIND_READS.value and not written and operator is not aten._to_copy.default:
            return tree_map_only(torch.Tensor, torch.Tensor.cuda, computed)
        if not written or schema.returns and schema.returns[0].alias_info is None:
            fill(results, computed)
        return results


MODE = CpuValues()  # torch 2.10 frees a mode that only its own stack refers to


def enable() -> None:
    """The entry point that torch calls at the end of its import."""
    MODE.__enter__()
