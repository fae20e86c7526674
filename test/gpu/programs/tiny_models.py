"""Tiny random models. Their heads and types are those of the real ones, because these decide which kernels torch chooses."""

import string
from typing import Any

import torch
import transformers
from tokenizers import Tokenizer, models

SPECIALS = ["<pad>", "<s>", "</s>", "<|user|>", "<|assistant|>", "<|system|>"]
TOKENS = [*SPECIALS, *string.printable]
TEMPLATE = (
    "{% for m in messages %}<|{{ m.role }}|>{{ m.content }}</s>{% endfor %}"
    "{{ '<|assistant|>' if add_generation_prompt else '' }}"
)
VOCABULARY = 256
LAYERS = {"num_hidden_layers": 1, "hidden_size": 128, "num_attention_heads": 2}
TEXT = {**LAYERS, "intermediate_size": 128, "vocab_size": VOCABULARY, "pad_token_id": 0, "bos_token_id": 1}
# Most tokens end an answer, so that a random model soon stops.
DECODER = {**TEXT, "num_key_value_heads": 1, "eos_token_id": [2, *range(len(TOKENS), VOCABULARY)]}
CONFIGS: dict[str, dict[str, Any]] = {
    "qwen3": {**DECODER, "head_dim": 128},
    "llama": DECODER,
    "gpt2": {**LAYERS, "vocab_size": VOCABULARY},
    # Its second layer has a sliding window.
    "modernbert": {**TEXT, "num_hidden_layers": 2, "local_attention": 8},
    "xlm-roberta": TEXT,
    "bert": TEXT,
    "dinov2": {**LAYERS, "image_size": 56, "patch_size": 14},
    "resnet": {"embedding_size": 8, "hidden_sizes": [8, 16], "depths": [1, 1], "layer_type": "basic"},
}


def save_model(architecture: str, folder: str) -> None:
    torch.manual_seed(0)
    config = transformers.AutoConfig.for_model(architecture, **CONFIGS[architecture])
    if architecture in ("qwen3", "llama", "gpt2"):
        dtype = torch.float32 if architecture == "gpt2" else torch.bfloat16
        transformers.AutoModelForCausalLM.from_config(config, dtype=dtype).save_pretrained(folder)
    else:
        transformers.AutoModel.from_config(config).save_pretrained(folder)
    if architecture in ("dinov2", "resnet"):
        transformers.BitImageProcessor(size={"shortest_edge": 28}, crop_size=28).save_pretrained(folder)
        return
    characters = Tokenizer(models.BPE({token: index for index, token in enumerate(TOKENS)}, []))
    characters.add_special_tokens(SPECIALS)
    transformers.PreTrainedTokenizerFast(
        tokenizer_object=characters,
        chat_template=TEMPLATE,
        model_input_names=["input_ids", "attention_mask"],
        pad_token="<pad>",
        bos_token="<s>",
        eos_token="</s>",
    ).save_pretrained(folder)
