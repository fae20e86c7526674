"""Trains a model that gives each text a label."""

from classifier import fit, load
from training import MODEL, REVISION, max_length_of, measure_lengths, once
from transformers import AutoModelForSequenceClassification, AutoTokenizer

model = load(AutoModelForSequenceClassification)
tokenizer = AutoTokenizer.from_pretrained(MODEL, revision=REVISION)
tokenizer.pad_token = tokenizer.pad_token or tokenizer.eos_token
tokenizer.model_max_length = max_length_of(model, tokenizer)
model.config.pad_token_id = tokenizer.pad_token_id


def encode(rows: list[dict]) -> dict:
    return tokenizer([row["text"] for row in rows], truncation=True, padding=True, return_tensors="pt")


def count_tokens(rows: list[dict]) -> list[int]:
    return [len(ids) for ids in tokenizer([row["text"] for row in rows]).input_ids]


lengths = once("lengths", lambda: measure_lengths(count_tokens, tokenizer.model_max_length))
fit("text-classification", model, tokenizer, encode, shown="text", truncated=lengths["truncated"])
