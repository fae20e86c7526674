"""Merges a tuned adapter into its base model, perhaps converts it to GGUF, and scores the files that it delivers.

If they answer differently, it tries a type with more bits. If none helps, it fails, so that nothing is published.
"""

from progress import say

say("Loading PyTorch and Transformers.")

import os
import shutil
import tempfile
from functools import partial
from pathlib import Path
from typing import Any

import torch
from base_model import BITS, load_as, release_memory, round_like
from conversation import with_fixed_arguments
from fidelity import Case, Trial, compare, end_of_turn, read_cases, try_model
from modelfile import Template, count_same_prompts, modelfile
from transformers import AutoConfig, AutoModelForCausalLM
from tuned import (
    BASE,
    DEVICE,
    HAS_GPU,
    KIND,
    OUTPUT,
    context_of,
    load_language_model,
    load_tokenizer,
    render,
    with_adapter,
    write_json,
)

EXPORT = OUTPUT / "export"
NAME = os.environ["EXPORT_NAME"]
FORMAT = os.environ["EXPORT_FORMAT"]
SYSTEM_FILE = Path("data/system.txt")
SYSTEM = SYSTEM_FILE.read_bytes().decode() if SYSTEM_FILE.exists() else None
DTYPES = {"f16": torch.float16, "f32": torch.float32}

tokenizer = load_tokenizer()


def types_to_try() -> list[str]:
    """Returns the user's choice, or the default and then the finer types. "auto" is the base model's own."""
    if "QUANTIZATION" in os.environ:
        return [os.environ["QUANTIZATION"]]
    # Float32 is known to fit only if the tuned model has just run in it.
    finer = ["f16"] if HAS_GPU else ["f16", "f32"]
    if FORMAT == "gguf":
        return ["q8_0", *finer]
    own = torch.finfo(AutoConfig.from_pretrained(BASE).dtype or torch.float32)
    return ["auto", *(name for name in finer if torch.finfo(DTYPES[name]).eps < own.eps)]


TYPES = types_to_try()


def try_tuned() -> tuple[list[Case], Trial, torch.dtype]:
    """Also returns the type in which the model has computed."""
    model = load_language_model()
    cases = read_cases(tokenizer, context_of(model, tokenizer))
    say(f"Scoring the tuned model on {len(cases)} held-out rows.")
    return cases, try_model(model, tokenizer, cases), model.dtype


def merge(folder: Path, type_name: str, computed_in: torch.dtype) -> torch.dtype:
    """Merges on the CPU, whose memory also holds a model that the GPU could only train in 4 bits."""
    say("Merging the adapter into the base model.")
    release_memory()
    base = AutoModelForCausalLM.from_pretrained(BASE, dtype=DTYPES.get(type_name, "auto"))
    if BITS == 4:
        round_like(base, load_as(computed_in, BASE, DEVICE))
    model = with_adapter(base).merge_and_unload()
    say("Writing the merged model.")
    model.save_pretrained(folder)
    own = load_tokenizer()
    own.chat_template = with_fixed_arguments(own.get_chat_template())
    own.save_pretrained(folder)
    # Transformers does not save SentencePiece's file, which the converter needs for some models.
    for path in BASE.glob("*.model"):
        shutil.copyfile(path, folder / path.name)
    return model.dtype


def export_merged(cases: list[Case], type_name: str, computed_in: torch.dtype) -> tuple[Trial, dict]:
    stored = merge(EXPORT, type_name, computed_in)
    release_memory()
    say("Scoring the merged model.")
    # In bfloat16, the weights would be rounded again.
    dtype = stored if type_name != "auto" and computed_in == torch.bfloat16 else computed_in
    model = AutoModelForCausalLM.from_pretrained(EXPORT, dtype=dtype, device_map="auto" if HAS_GPU else None)
    return try_model(model, load_tokenizer(EXPORT), cases), {}


def write_modelfile(file: str, cases: list[Case]) -> int:
    """Returns for how many of the cases Ollama would build the prompt that was trained. It writes only if that is all."""
    own = partial(render, tokenizer)
    is_chat = KIND == "chat"
    same = count_same_prompts(own, [case.question["messages"] for case in cases]) if is_chat else len(cases)
    if same == len(cases):
        start = tokenizer.bos_token if tokenizer("a").input_ids[0] == tokenizer.bos_token_id else ""
        stop = tokenizer.decode(end_of_turn(tokenizer))
        text = modelfile(file, Template(own, SYSTEM) if is_chat else None, SYSTEM, start, stop)
        (EXPORT / "Modelfile").write_text(text, encoding="utf-8")
    return same


def export_gguf(cases: list[Case], quantization: str, computed_in: torch.dtype) -> tuple[Trial, dict]:
    from llama import convert, try_file

    path = EXPORT / f"{NAME}-{quantization.upper()}.gguf"
    # The task excludes such folders from its output. The path is relative, because that of a socket must be short.
    with tempfile.TemporaryDirectory(prefix="scratch-", dir=".") as folder:
        scratch = Path(Path(folder).name)
        merged = scratch / "merged"
        merge(merged, quantization, computed_in)
        release_memory()
        say(f"Converting it to {path.name}.")
        convert(merged, path, NAME, quantization)
        say("Scoring that file with llama.cpp.")
        trial = try_file(path, scratch, cases)
    return trial, {"quantization": quantization, "ollamaPrompts": write_modelfile(path.name, cases)}


def model_card(report: dict[str, Any]) -> str:
    model, loss = os.environ["MODEL"], report["loss"]
    # The origin of a model from the user's folder may be unknown.
    is_named = model != "start-model"
    link = f"[{model}](https://huggingface.co/{model}/tree/{os.environ.get('MODEL_REVISION', 'main')})"
    usage = Path("usage.txt").read_text(encoding="utf-8")
    if "quantization" in report:
        usage = usage.replace(f"-{TYPES[0].upper()}.gguf", f"-{report['quantization'].upper()}.gguf")
    if not (EXPORT / "Modelfile").exists():
        usage = "".join(line for line in usage.splitlines(keepends=True) if not line.startswith("ollama "))
    return f"""---
{f"base_model: {model}" if is_named else "# The base model came from a folder."}
base_model_relation: finetune
library_name: {"gguf" if FORMAT == "gguf" else "transformers"}
pipeline_tag: text-generation
---

# {NAME}

Fine-tuned from {link if is_named else "a model from a folder"}, whose licence and limits apply.
A model can reveal the data on which it was trained.

## Scores

On {report["rows"]} held-out rows, these files have a loss of {loss["exported"]}, and the tuned model of {loss["tuned"]}.
They choose the same next token in {report["sameTokens"]:.1%} of the places.

## Use

In this folder:

```{"sh" if FORMAT == "gguf" else "python"}
{usage}```
"""


def main() -> None:
    (OUTPUT / "export.json").unlink(missing_ok=True)  # a restart begins again
    cases, tuned, computed_in = try_tuned()
    for type_name in TYPES:
        if type_name != TYPES[0]:
            say(f"It answers differently. Trying {type_name}, which rounds less.")
        shutil.rmtree(EXPORT, ignore_errors=True)
        EXPORT.mkdir(parents=True)
        exported, facts = (export_gguf if FORMAT == "gguf" else export_merged)(cases, type_name, computed_in)
        # More bits cannot mend a template or a tokenizer.
        if compare(tuned, exported)["verdict"] != "different" or exported.prompts != tuned.prompts:
            break
    if SYSTEM is not None:
        shutil.copyfile(SYSTEM_FILE, EXPORT / "system.txt")
    report = {"version": 1, "name": NAME, "kind": KIND, "format": FORMAT, "hasSystem": SYSTEM is not None}
    report |= {"heldOut": int(os.environ["HELD_OUT_ROWS"]), **facts, **compare(tuned, exported)}
    (EXPORT / "README.md").write_text(model_card(report), encoding="utf-8")
    write_json(OUTPUT / "export.json", report)
    # These quote the data, so they stay out of the result and its receipt.
    samples = [
        {"input": case.question.get("text") or case.question["messages"][-1]["content"], "tuned": old, "exported": new}
        for case, old, new in zip(cases, tuned.samples, exported.samples)
    ]
    write_json(Path.home() / "export-samples.json", samples)
    if report["verdict"] == "different":
        raise SystemExit("Error: The export failed its comparison, so it is kept but not published.")


main()
