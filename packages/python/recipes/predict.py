"""Labels or answers the rows of a new file with a tuned model."""

import os
from collections.abc import Callable
from typing import Any

import transformers
from predictions import TABLE, answer_all, write_result
from tuned import DEVICE, HAS_GPU, KIND, TUNED, context_of, generate, load_language_model, load_tokenizer, prompt_of

Answerer = Callable[[list[dict]], list[dict]]

ROWS_AT_ONCE = 32 if HAS_GPU else 8
TOKENS_AT_ONCE = 16384 if HAS_GPU else 4096


def classify(model: Any, inputs: Any) -> list[dict]:
    labels = model.config.id2label
    best = model(**inputs.to(DEVICE)).logits.softmax(-1).topk(min(TABLE["rankedLabels"], len(labels)))
    return [
        {"prediction": labels[ids[0]], "scores": {labels[index]: round(one, 4) for index, one in zip(ids, scores)}}
        for ids, scores in zip(best.indices.tolist(), best.values.tolist())
    ]


def text_classifier() -> Answerer:
    model = transformers.AutoModelForSequenceClassification.from_pretrained(TUNED).to(DEVICE)
    tokenizer = transformers.AutoTokenizer.from_pretrained(TUNED)

    def answer(rows: list[dict]) -> list[dict]:
        texts = [row["text"] for row in rows]
        answers = classify(model, tokenizer(texts, truncation=True, padding=True, return_tensors="pt"))
        return [
            {**own, "flags": ["truncated"]} if len(ids) > tokenizer.model_max_length else own
            for own, ids in zip(answers, tokenizer(texts).input_ids)
        ]

    return answer


def image_classifier() -> Answerer:
    from images import DECODING_ERRORS, decode

    model = transformers.AutoModelForImageClassification.from_pretrained(TUNED).to(DEVICE)
    processor = transformers.AutoImageProcessor.from_pretrained(TUNED)

    def pixels_of(row: dict) -> Any:
        with open("data/images.bin", "rb") as file:
            file.seek(row["offset"])
            content = file.read(row["size"])
        try:
            return processor(decode(content), return_tensors="pt").pixel_values[0]
        except DECODING_ERRORS:
            return None

    def answer(rows: list[dict]) -> list[dict]:
        images = list(map(pixels_of, rows))
        whole = [pixels for pixels in images if pixels is not None]
        answers = iter(classify(model, transformers.BatchFeature({"pixel_values": whole}, "pt")) if whole else [])
        return [{} if pixels is None else next(answers) for pixels in images]

    return answer


def language_model() -> Answerer:
    model, tokenizer = load_language_model(), load_tokenizer()
    positions = context_of(model, tokenizer)
    max_tokens = min(int(os.environ["MAX_TOKENS"]), positions // 2)
    room = min(positions - max_tokens, max(TOKENS_AT_ONCE, int(os.environ["MAX_LENGTH"])))

    def answer(rows: list[dict]) -> list[dict]:
        prompts = [prompt_of(tokenizer, row) for row in rows]
        size = max(1, TOKENS_AT_ONCE // (max(map(len, prompts)) + max_tokens))
        answers = []
        for first in range(0, len(prompts), size):
            answers += generate(model, tokenizer, [ids[-room:] for ids in prompts[first : first + size]], max_tokens)
        return [
            {"prediction": text, "flags": ["truncated"] * (len(ids) > room) + ["unfinished"] * (not has_ended)}
            for ids, (text, has_ended) in zip(prompts, answers)
        ]

    return answer


load = {"labelled-text": text_classifier, "labelled-images": image_classifier}.get(KIND, language_model)
answer_all(load(), ROWS_AT_ONCE)
write_result()
