"""Merges a tuned adapter into its base model, perhaps converts it to GGUF, and scores the files that it delivers."""

import gc
import os
import shutil
import tempfile
from functools import partial
from pathlib import Path
from typing import Any

import torch
from fidelity import Case, Trial, compare, end_of_turn, read_cases, try_model
from modelfile import Template, modelfile
from transformers import AutoModelForCausalLM
from tuned import (
    BASE,
    DTYPE,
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

tokenizer = load_tokenizer()


def release_memory() -> None:
    gc.collect()
    torch.cuda.empty_cache()


def try_tuned() -> tuple[list[Case], Trial]:
    model = load_language_model()
    cases = read_cases(tokenizer, context_of(model, tokenizer))
    print(f"Scoring the tuned model on {len(cases)} held-out rows.", flush=True)
    return cases, try_model(model, tokenizer, cases)


def merge(folder: Path, dtype: torch.dtype | str = "auto") -> torch.dtype:
    """Merges on the CPU, whose memory also holds a model that the GPU could only train in 4 bits."""
    print("Merging the adapter into the base model.", flush=True)
    release_memory()
    model = with_adapter(AutoModelForCausalLM.from_pretrained(BASE, dtype=dtype)).merge_and_unload()
    model.save_pretrained(folder)
    tokenizer.save_pretrained(folder)
    # Transformers does not save SentencePiece's file, which the converter needs for some models.
    for path in BASE.glob("*.model"):
        shutil.copyfile(path, folder / path.name)
    return model.dtype


def try_merged(cases: list[Case], dtype: torch.dtype) -> Trial:
    release_memory()
    print("Scoring the merged model.", flush=True)
    model = AutoModelForCausalLM.from_pretrained(EXPORT, dtype=dtype, device_map="auto" if HAS_GPU else None)
    return try_model(model, load_tokenizer(EXPORT), cases)


def export_merged(cases: list[Case], tuned: Trial) -> tuple[Trial, dict]:
    """Keeps the base model's type, unless only a finer one scores like the tuned model."""
    own = merge(EXPORT)
    trial = try_merged(cases, DTYPE)
    if compare(tuned, trial)["verdict"] != "different":
        return trial, {}
    # Float32 is known to fit only if the tuned model has just run in it.
    candidates = [torch.float16] if HAS_GPU else [torch.float16, torch.float32]
    finer = [dtype for dtype in candidates if torch.finfo(dtype).eps < torch.finfo(own).eps]
    for dtype in finer:
        print(f"It scores differently. Trying {str(dtype).removeprefix('torch.')}, which rounds less.", flush=True)
        merge(EXPORT, dtype)
        other = try_merged(cases, dtype if HAS_GPU else DTYPE)
        if compare(tuned, other)["verdict"] != "different":
            return other, {}
    if finer:
        print("That does not help, so the export keeps the base model's type.", flush=True)
        merge(EXPORT)
    return trial, {}


def write_modelfile(file: str, cases: list[Case]) -> int:
    """Returns for how many of the cases Ollama will build the prompt that was trained."""
    own = partial(render, tokenizer)
    template = Template(own, SYSTEM) if KIND == "chat" else None
    start = tokenizer.bos_token if tokenizer("a").input_ids[0] == tokenizer.bos_token_id else ""
    stop = tokenizer.decode(end_of_turn(tokenizer))
    (EXPORT / "Modelfile").write_text(modelfile(file, template, SYSTEM, start, stop), encoding="utf-8")
    if template is None:
        return len(cases)
    # A row without a system message is not meant to get the default one.
    plain = Template(own, None)
    return sum(plain.render(case.question["messages"]) == own(case.question["messages"]) for case in cases)


def export_gguf(cases: list[Case]) -> tuple[Trial, dict]:
    from llama import convert, try_file

    quantization = os.environ["QUANTIZATION"]
    path = EXPORT / f"{NAME}-{quantization.upper()}.gguf"
    # The task excludes such folders from its output. The path is relative, because that of a socket must be short.
    with tempfile.TemporaryDirectory(prefix="scratch-", dir=".") as folder:
        scratch = Path(Path(folder).name)
        merged = scratch / "merged"
        merge(merged, torch.float16 if quantization == "f16" else "auto")
        release_memory()
        print(f"Converting it to {path.name}.", flush=True)
        convert(merged, path, NAME, quantization)
        print("Scoring that file with llama.cpp.", flush=True)
        trial = try_file(path, scratch, cases)
    return trial, {"quantization": quantization, "ollamaPrompts": write_modelfile(path.name, cases)}


def model_card(report: dict[str, Any]) -> str:
    model, loss = os.environ["MODEL"], report["loss"]
    return f"""---
base_model: {model}
base_model_relation: finetune
library_name: {"gguf" if FORMAT == "gguf" else "transformers"}
pipeline_tag: text-generation
---

# {NAME}

Fine-tuned from [{model}](https://huggingface.co/{model}/tree/{os.environ["MODEL_REVISION"]}), whose licence and
limits apply. A model can reveal the data on which it was trained.

## Scores

On {report["rows"]} held-out rows, these files have a loss of {loss["exported"]}, and the tuned model of {loss["tuned"]}.
They choose the same next token in {report["sameTokens"]:.1%} of the places.

## Use

In this folder:

```{"sh" if FORMAT == "gguf" else "python"}
{Path("usage.txt").read_text(encoding="utf-8")}```
"""


def main() -> None:
    shutil.rmtree(EXPORT, ignore_errors=True)  # a restart begins again
    EXPORT.mkdir(parents=True)
    cases, tuned = try_tuned()
    release_memory()
    exported, facts = export_gguf(cases) if FORMAT == "gguf" else export_merged(cases, tuned)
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


main()
