"""Trains a model that gives each text a label."""

from progress import say

say("Loading PyTorch and Transformers.")

from classifier import fit, load
from pooling import freeze_pooling, use_mean_pooling
from training import CHECKPOINT, REVISION, SOURCE, max_length_of, measure_lengths, once
from transformers import AutoModelForSequenceClassification, AutoTokenizer

model = load(AutoModelForSequenceClassification)
tokenizer = AutoTokenizer.from_pretrained(SOURCE, revision=REVISION)
tokenizer.pad_token = tokenizer.pad_token or tokenizer.eos_token
tokenizer.model_max_length = max_length_of(model.config, tokenizer)
model.config.pad_token_id = tokenizer.pad_token_id


def encode(rows: list[dict]) -> dict:
    return tokenizer([row["text"] for row in rows], truncation=True, padding=True, return_tensors="pt")


def count_tokens(rows: list[dict]) -> list[int]:
    return [len(ids) for ids in tokenizer([row["text"] for row in rows]).input_ids]


if not CHECKPOINT:
    use_mean_pooling(model, tokenizer, SOURCE, REVISION)
freeze_pooling(model)
# The word embeddings can be most of a model, yet the rows have few of the words. Freezing them shrinks each save.
model.get_input_embeddings().requires_grad_(False)

lengths = once("lengths", lambda: measure_lengths(count_tokens, tokenizer.model_max_length))
inputs = {"maxLength": tokenizer.model_max_length}
fit("text-classification", model, tokenizer, encode, shown="text", **lengths, inputs=inputs)
