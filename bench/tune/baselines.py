"""Scores scikit-learn's logistic regression on the rows of the task folder in which it runs, and prints JSON."""

import json
import os
from io import BytesIO
from pathlib import Path
from typing import Any

import torch
from PIL import Image
from sklearn.feature_extraction.text import TfidfVectorizer
from sklearn.linear_model import LogisticRegression
from sklearn.pipeline import make_union
from transformers import AutoImageProcessor, AutoModel, AutoTokenizer

MODEL, REVISION = os.environ["MODEL"], os.environ["MODEL_REVISION"]
train, test = (
    sorted(map(json.loads, Path(f"data/{name}.jsonl").read_bytes().splitlines()), key=lambda row: len(str(row)))
    for name in ("train", "test")
)
is_text = "text" in train[0]
model = AutoModel.from_pretrained(MODEL, revision=REVISION)
processor = (AutoTokenizer if is_text else AutoImageProcessor).from_pretrained(MODEL, revision=REVISION)


def image_of(row: dict) -> Image.Image:
    with open("data/images.bin", "rb") as file:
        file.seek(row["offset"])
        return Image.open(BytesIO(file.read(row["size"]))).convert("RGB")


def embed(rows: list[dict]) -> torch.Tensor:
    if not is_text:
        return model(**processor([image_of(row) for row in rows], return_tensors="pt")).pooler_output.flatten(1)
    tokens = processor([row["text"] for row in rows], truncation=True, padding=True, return_tensors="pt")
    return (model(**tokens).last_hidden_state * tokens.attention_mask[..., None]).sum(1)


@torch.no_grad()
def features_of(rows: list[dict]) -> Any:
    batches = [embed(rows[first : first + 16]) for first in range(0, len(rows), 16)]
    return torch.nn.functional.normalize(torch.cat(batches)).numpy()


def accuracy(training: Any, testing: Any) -> float:
    regression = LogisticRegression(C=10, max_iter=1000).fit(training, [row["label"] for row in train])
    return regression.score(testing, [row["label"] for row in test])


scores = {"frozen": accuracy(features_of(train), features_of(test))}
if is_text:
    characters = TfidfVectorizer(analyzer="char_wb", ngram_range=(2, 5), sublinear_tf=True, min_df=2)
    tfidf = make_union(TfidfVectorizer(sublinear_tf=True), characters)
    fitted = tfidf.fit_transform([row["text"] for row in train])
    scores["tfidf"] = accuracy(fitted, tfidf.transform([row["text"] for row in test]))
print(json.dumps(scores))
