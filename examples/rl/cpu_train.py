"""Runs train.py on CPUs, with the model of cpu_model.py. It replaces the two functions of TRL that need a GPU."""

import logging
import os
from types import SimpleNamespace

import torch
from cpu_model import EOS, HEADS, LAYERS, WIDTH, WORDS, base_weights
from tokenizers import Tokenizer, models, pre_tokenizers
from train import train
from transformers import LlamaConfig, LlamaForCausalLM, PreTrainedTokenizerFast
from transformers.utils.logging import disable_progress_bar
from trl.trainer import async_grpo_trainer

TEMPLATE = "{% for m in messages %}{{ m.content }} {% if m.role == 'assistant' %}<eos> {% endif %}{% endfor %}"


def attention(
    q: torch.Tensor,
    k: torch.Tensor,
    v: torch.Tensor,
    cu_seqlens_q: torch.Tensor,
    cu_seqlens_k: torch.Tensor,
    softmax_scale: float,
    **_: object,
) -> torch.Tensor:
    """Computes FlashAttention's causal attention over packed sequences, whose queries and keys align at the end."""

    def places(bounds: torch.Tensor) -> tuple[torch.Tensor, torch.Tensor]:
        sequence = torch.repeat_interleave(bounds.diff().long())
        return sequence, torch.arange(len(sequence)) - bounds[1:][sequence]

    (sequence_q, position_q), (sequence_k, position_k) = places(cu_seqlens_q), places(cu_seqlens_k)
    mask = (sequence_q[:, None] == sequence_k) & (position_q[:, None] >= position_k)
    q, k, v = (one.transpose(0, 1) for one in (q, k, v))
    return torch.nn.functional.scaled_dot_product_attention(q, k, v, mask, scale=softmax_scale).transpose(0, 1)


def save_model(folder: str) -> None:
    words = Tokenizer(models.WordLevel({word: at for at, word in enumerate(WORDS)}, unk_token="<unk>"))
    words.pre_tokenizer = pre_tokenizers.WhitespaceSplit()
    PreTrainedTokenizerFast(tokenizer_object=words, eos_token="<eos>", chat_template=TEMPLATE).save_pretrained(folder)
    sizes = {"hidden_size": WIDTH, "intermediate_size": WIDTH, "num_attention_heads": HEADS}
    config = LlamaConfig(vocab_size=len(WORDS), num_hidden_layers=LAYERS, bos_token_id=None, eos_token_id=EOS, **sizes)
    model = LlamaForCausalLM(config)
    model.load_state_dict({f"{name}.weight": torch.tensor(one) for name, one in base_weights().items()}, strict=False)
    model.save_pretrained(folder)


# TRL's rollout process imports this file too. It would warn every few seconds that the stand-in has no KV cache.
logging.getLogger(async_grpo_trainer.__name__).addFilter(lambda record: "/metrics" not in record.getMessage())

if __name__ == "__main__":
    async_grpo_trainer._flash_attn = lambda *_: SimpleNamespace(flash_attn_varlen_func=attention)
    async_grpo_trainer.get_peak_flops_per_device = lambda *_: None
    disable_progress_bar()
    save_model("model")
    train(
        "model",
        learning_rate=float(os.environ.get("LEARNING_RATE", 0.1 / WIDTH)),
        max_completion_length=8,
        token_budget=256,
        use_cpu=True,
        bf16=False,
        activation_checkpointing=False,
    )
