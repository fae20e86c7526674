"""Loads the frozen language model below an adapter, in the same way for training, prediction and export."""

import gc
import os
import tempfile
from pathlib import Path
from typing import Any

import precision
import torch
from progress import say
from transformers import AutoModelForCausalLM, BitsAndBytesConfig

BITS = int(os.environ.get("BITS", "16"))


def release_memory() -> None:
    gc.collect()
    torch.cuda.empty_cache()


def without_adapter(folder: Path) -> Path:
    """Returns a view of a folder that has a whole model. Transformers would load an adapter beside it unasked."""
    view = Path(tempfile.mkdtemp(prefix="base-model-"))
    for path in folder.iterdir():
        if not path.name.startswith("adapter_"):
            (view / path.name).symlink_to(path.resolve())
    return view


def load_as(dtype: torch.dtype, source: str | Path, device: Any, revision: str | None = None) -> Any:
    four_bits = {"bnb_4bit_quant_type": "nf4", "bnb_4bit_use_double_quant": True, "bnb_4bit_compute_dtype": dtype}
    return AutoModelForCausalLM.from_pretrained(
        source,
        revision=revision,
        dtype=dtype,
        device_map={"": device} if precision.HAS_GPU or BITS == 4 else None,
        **({"quantization_config": BitsAndBytesConfig(load_in_4bit=True, **four_bits)} if BITS == 4 else {}),
    )


def load_base(source: str | Path, device: Any, probes: list[list[int]], revision: str | None = None) -> Any:
    """Loads it in the fastest type in which it can read the tokens of `probes`."""
    say("Loading the base model.")
    models = [load_as(precision.FASTEST, source, device, revision)]
    dtype = precision.tolerated_type(models[0](torch.tensor([ids], device=device)).logits for ids in probes)
    if dtype == precision.FASTEST:
        return models[0]
    models.clear()
    release_memory()
    return load_as(dtype, source, device, revision)


@torch.no_grad()
def round_like(model: Any, quantized: Any) -> None:
    """Gives a model the weights that it has in 4 bits, one layer at a time. They are what its adapter has corrected."""
    from bitsandbytes.functional import dequantize_4bit
    from bitsandbytes.nn import Linear4bit

    for name, layer in quantized.named_modules():
        if isinstance(layer, Linear4bit):
            own, weight = (model.get_submodule(name), dequantize_4bit(layer.weight.data, layer.weight.quant_state))
            # GPT-2's layers store their weights transposed.
            own.weight.copy_(weight if isinstance(own, torch.nn.Linear) else weight.T)
