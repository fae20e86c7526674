"""Scores a classifier's labels against the true ones."""

from collections import Counter


def score(guesses: list[str], truth: list[str]) -> dict:
    hits = Counter(label for guess, label in zip(guesses, truth) if guess == label)
    f1 = [2 * hits[label] / count for label, count in Counter(guesses + truth).items()]
    return {"accuracy": hits.total() / len(truth), "macro_f1": sum(f1) / len(f1)}
