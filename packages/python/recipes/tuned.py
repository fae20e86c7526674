"""Loads the model that an earlier run has tuned, and prompts it the way it was trained."""

import json
import os
import warnings
from pathlib import Path
from typing import Any

import torch
import transformers
from base_model import load_base, without_adapter
from conversation import TEMPLATE_ARGUMENTS
from precision import HAS_GPU
from transformers import AutoTokenizer, GenerationConfig

OUTPUT = Path(os.environ.get("DEKUPER_OUTPUT_DIR", "output"))
# The run starts with the earlier run's output.
TUNED = OUTPUT / "model"
# A model that was tuned from a folder has its base beside the adapter.
HAS_OWN_BASE = all((TUNED / name).exists() for name in ("config.json", "adapter_config.json"))
BASE = without_adapter(TUNED) if HAS_OWN_BASE else Path("base-model")
KIND = os.environ["DATA_KIND"]
DEVICE = "cuda" if HAS_GPU else "cpu"
PROBE = "This sentence shows whether the model can compute in float16.\n\nIt has 2 paragraphs, and a number."

# A local market sells more vCPUs than its machine has cores, and surplus threads slow each step down.
if hasattr(os, "sched_getaffinity"):
    torch.set_num_threads(min(torch.get_num_threads(), len(os.sched_getaffinity(0))))

torch.set_grad_enabled(False)
warnings.filterwarnings("ignore", category=FutureWarning, module="torch")
transformers.logging.set_verbosity_error()
transformers.logging.disable_progress_bar()


def write_json(path: Path, value: Any) -> None:
    path.write_text(json.dumps(value, indent=2))


def load_tokenizer(folder: Path = TUNED) -> Any:
    return AutoTokenizer.from_pretrained(folder, padding_side="left")


def with_adapter(base: Any) -> Any:
    from peft import PeftModel

    return PeftModel.from_pretrained(base, TUNED).eval()


def load_language_model() -> Any:
    """Loads the base model with the bits of the training, with the adapter on top."""
    return with_adapter(load_base(BASE, DEVICE, [load_tokenizer()(PROBE).input_ids]))


def context_of(model: Any, tokenizer: Any) -> int:
    return getattr(model.config.get_text_config(), "max_position_embeddings", 0) or tokenizer.model_max_length


def stop_tokens(tokenizer: Any) -> list[int]:
    ids = GenerationConfig.from_pretrained(BASE).eos_token_id if (BASE / "generation_config.json").exists() else None
    return [*([ids] if isinstance(ids, int) else ids or []), tokenizer.eos_token_id]


def render(tokenizer: Any, messages: list[dict]) -> str:
    return tokenizer.apply_chat_template(messages, tokenize=False, add_generation_prompt=True, **TEMPLATE_ARGUMENTS)


def prompt_of(tokenizer: Any, row: dict) -> list[int]:
    """Takes a text to continue, or a conversation that ends with the user's turn."""
    if "text" in row:
        return tokenizer(row["text"]).input_ids
    return tokenizer(render(tokenizer, row["messages"]), add_special_tokens=False).input_ids


def generate(model: Any, tokenizer: Any, prompts: list[list[int]], max_tokens: int) -> list[tuple[str, bool]]:
    """Returns each prompt's greedy answer, and whether the model ended it by itself."""
    batch = tokenizer.pad({"input_ids": prompts}, return_tensors="pt").to(model.device)
    ends = stop_tokens(tokenizer)
    output = model.generate(
        **batch,
        max_new_tokens=max_tokens,
        do_sample=False,
        repetition_penalty=1.0,
        eos_token_id=ends,
        pad_token_id=tokenizer.pad_token_id,
        use_cache=True,
    )
    return [
        (tokenizer.decode(tokens, skip_special_tokens=True), any(token in ends for token in tokens))
        for tokens in output[:, batch.input_ids.shape[1] :].tolist()
    ]
