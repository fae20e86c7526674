"""Makes a classifier of BERT's family read the mean of all tokens.

Transformers' classifiers of that family read only the first token. Sentence embedding models are trained for the mean,
and it is the better feature of a masked language model too. A class of our own would make users load remote code, so the
model gets one more layer of its own architecture instead, with weights that compute the mean: all attention scores are
zero, the values are the tokens themselves, and their mean is scaled up until it drowns the residual connection.
"""

import copy
import json
from pathlib import Path
from typing import Any

import torch
from torch import nn
from transformers import AutoConfig
from transformers.utils import cached_file

GAIN = 100.0
# Keeps normalized features in the range where tanh is almost linear.
DENSE_SCALE = 0.25
PROBES = ["Short.", "A longer text, which makes the other one of this batch need some padding."]


def suits_the_mean(name: str, revision: str | None) -> bool:
    """A model that has a classifier already, or that declares another pooling, stays as it was trained."""
    if "SequenceClassification" in str(AutoConfig.from_pretrained(name, revision=revision).architectures):
        return False
    try:
        path = cached_file(name, "1_Pooling/config.json", revision=revision)
    except OSError:
        return True
    declared = json.loads(Path(path).read_bytes())
    return bool(declared.get("pooling_mode_mean_tokens") or declared.get("pooling_mode") == "mean")


def parts_of(module: nn.Module, kind: type) -> list:
    return [part for part in module.modules() if isinstance(part, kind)]


def encoder_layers(model: Any) -> Any:
    count = getattr(model.config, "num_hidden_layers", None)
    return next((layers for layers in parts_of(model.base_model, nn.ModuleList) if len(layers) == count), None)


def dense_layers(model: Any) -> list[nn.Linear]:
    """Returns the layers between the encoder and the output layer, such as BERT's pooler."""
    linears = parts_of(model, nn.Linear)
    later = linears[linears.index(parts_of(encoder_layers(model), nn.Linear)[-1]) + 1 : -1]
    return [layer for layer in later if layer.in_features == layer.out_features]


def assign(layer: nn.Linear, diagonal: float) -> None:
    nn.init.eye_(layer.weight).mul_(diagonal)
    if layer.bias is not None:
        layer.bias.zero_()


@torch.no_grad()
def use_mean_pooling(model: Any, tokenizer: Any, name: str, revision: str | None) -> None:
    """Leaves the model unchanged unless the new layer is seen to compute the mean."""
    layers = encoder_layers(model)
    if layers is None or not suits_the_mean(name, revision):
        return
    layer = copy.deepcopy(layers[-1], {id(model.config): model.config})
    linears, norms = parts_of(layer, nn.Linear), parts_of(layer, nn.LayerNorm)
    if (len(linears), len(norms)) != (6, 2):
        return
    # Query, key, value, attention output, and the two of the feed-forward block.
    for linear, diagonal in zip(linears, (0, 0, 1, GAIN, 0, 0)):
        assign(linear, diagonal)
    for norm in norms:
        norm.reset_parameters()

    probe = tokenizer(PROBES, padding=True, truncation=True, return_tensors="pt").to(model.device)
    total = (model.eval().base_model(**probe)[0] * probe.attention_mask[..., None]).sum(1)
    layers.append(layer)
    model.config.num_hidden_layers += 1
    try:
        first = model.base_model(**probe)[0][:, 0]
        is_mean = nn.functional.cosine_similarity(first, total - total.mean(-1, keepdim=True)).min() > 0.99
    except (RuntimeError, IndexError, ValueError):  # a decoder's layers cannot be copied, since each owns a cache
        is_mean = False
    if not is_mean:
        del layers[-1]
        model.config.num_hidden_layers -= 1
        return
    model.config.last_layer_pools_mean = True
    for dense in dense_layers(model):
        assign(dense, DENSE_SCALE)


def freeze_pooling(model: Any) -> None:
    if getattr(model.config, "last_layer_pools_mean", False):
        for module in (encoder_layers(model)[-1], *dense_layers(model)):
            module.requires_grad_(False)
