"""Scores a tuned model and its export on the same held-out rows, and decides whether they answer alike."""

import json
import math
import os
import statistics
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import torch
from conversation import IGNORED, ChatFormat
from progress import counted
from tuned import HAS_GPU, KIND, generate, prompt_of, stop_tokens

MAX_LENGTH = int(os.environ["MAX_LENGTH"])
# llama.cpp runs on the CPU, where a model of 4B parameters takes several minutes for this many tokens.
MAX_TOKENS = 32768
SAMPLES, SAMPLE_TOKENS = (8, 64) if HAS_GPU else (4, 24)
# Rounding to 8 bits stays within these limits, even for a model of 135M parameters.
MAX_LOSS_CHANGE = 0.1
MIN_SAME_TOKENS = 0.9


@dataclass
class Case:
    """A held-out row, divided into what the model gets and what it should answer."""

    question: dict
    prompt: list[int]
    answer: list[int]


@dataclass
class Trial:
    """What one model has made of the cases. Losses and guesses are those of all the answers' tokens."""

    prompts: list[list[int]]
    losses: list[float]
    guesses: list[int]
    samples: list[str]


def end_of_turn(tokenizer: Any) -> int:
    """Returns the token with which the model has learned to end an answer."""
    if KIND == "text":
        return tokenizer.eos_token_id
    turns = [{"role": role, "content": "?"} for role in ("user", "assistant")]
    _, labels = ChatFormat(tokenizer, MAX_LENGTH, stop_tokens(tokenizer)).tokenize({"messages": turns})
    return [label for label in labels if label != IGNORED][-1]


def case_of(tokenizer: Any, row: dict, end: int) -> Case:
    if "text" in row:
        middle = min(len(row["text"]) // 2 + 1, 400)
        start = row["text"][:middle].rsplit(" ", 1)[0] or row["text"][:middle]
        question, answer = {"text": start}, row["text"][len(start) :]
    else:
        *turns, last = row["messages"]
        question, answer = {"messages": turns}, last["content"]
    prompt = prompt_of(tokenizer, question)
    tokens = [*tokenizer(answer, add_special_tokens=False).input_ids, end]
    return Case(question, prompt, tokens[: max(MAX_LENGTH // 2, MAX_LENGTH - len(prompt))])


def read_cases(tokenizer: Any, positions: int) -> list[Case]:
    """Takes held-out rows, in their order, for as long as they fit into MAX_TOKENS."""
    cases, room, end = [], MAX_TOKENS, end_of_turn(tokenizer)
    with Path("data/held-out.jsonl").open("rb") as file:
        for line in file:
            case = case_of(tokenizer, json.loads(line), end)
            if len(case.prompt) + max(len(case.answer), SAMPLE_TOKENS) < min(room, positions):
                cases.append(case)
                room -= len(case.prompt) + len(case.answer)
    if not cases:
        raise SystemExit("All held-out rows are too long to score the export on them.")
    return cases


def try_model(model: Any, tokenizer: Any, cases: list[Case]) -> Trial:
    trial = Trial([prompt_of(tokenizer, case.question) for case in cases], [], [], [])
    for case in counted("Scoring", cases):
        tokens = torch.tensor([case.prompt + case.answer[:-1]], device=model.device)
        logits = model(input_ids=tokens).logits[0, -len(case.answer) :].float()
        targets = torch.tensor(case.answer, device=logits.device)
        trial.losses += torch.nn.functional.cross_entropy(logits, targets, reduction="none").tolist()
        trial.guesses += logits.argmax(-1).tolist()
    prompts = counted("Writing sample answers", trial.prompts[:SAMPLES])
    trial.samples = [generate(model, tokenizer, [ids], SAMPLE_TOKENS)[0][0] for ids in prompts]
    return trial


def scores_agree(tuned: Trial, exported: Trial, same_tokens: float) -> bool:
    """On few tokens, a difference must also exceed two standard errors."""
    changes = [new - old for old, new in zip(tuned.losses, exported.losses, strict=True)]
    margin = 2 / math.sqrt(len(changes))
    max_change = max(MAX_LOSS_CHANGE, margin * statistics.pstdev(changes))
    min_same = MIN_SAME_TOKENS - margin * math.sqrt(MIN_SAME_TOKENS * (1 - MIN_SAME_TOKENS))
    return abs(statistics.mean(changes)) <= max_change and same_tokens >= min_same


def compare(tuned: Trial, exported: Trial) -> dict:
    """`close` means that the scores agree, but that some sample answer has taken another turn at a near tie."""
    old, new = (sum(trial.losses) / len(trial.losses) for trial in (tuned, exported))
    tokens = sum(one == other for one, other in zip(tuned.guesses, exported.guesses, strict=True)) / len(tuned.guesses)
    prompts = sum(one == other for one, other in zip(tuned.prompts, exported.prompts, strict=True))
    answers = sum(one.strip() == other.strip() for one, other in zip(tuned.samples, exported.samples, strict=True))
    is_close = prompts == len(tuned.prompts) and math.isfinite(new - old) and scores_agree(tuned, exported, tokens)
    return {
        "verdict": "different" if not is_close else "same" if answers == len(tuned.samples) else "close",
        "rows": len(tuned.prompts),
        "loss": {name: round(x, 4) if math.isfinite(x) else None for name, x in (("tuned", old), ("exported", new))},
        "sameTokens": round(tokens, 4),
        "samePrompts": prompts,
        "samples": len(tuned.samples),
        "sameSamples": answers,
    }
