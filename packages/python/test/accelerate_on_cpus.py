"""Patches Accelerate to allow FSDP on CPUs. It normally ignores Trainer's `fsdp` argument if there are no GPUs."""

import os

from accelerate.state import AcceleratorState, DistributedType


def fsdp_arguments(layer):
    """Returns the TrainingArguments options for FSDP2, wrapping each module of the class named `layer` separately."""
    original_init = AcceleratorState.__init__

    def init_with_fsdp(state, *args, fsdp_plugin=None, **options):
        original_init(state, *args, fsdp_plugin=fsdp_plugin, **options)
        if fsdp_plugin is not None:
            state.distributed_type = DistributedType.FSDP
            state.fsdp_plugin = fsdp_plugin

    AcceleratorState.__init__ = init_with_fsdp
    os.environ["FSDP_VERSION"] = "2"
    return {"fsdp": "full_shard auto_wrap", "fsdp_config": {"version": 2, "transformer_layer_cls_to_wrap": [layer]}}
