"""Copies a data set with at most some training rows of each label. Arguments: source, target, rows, 0 for all."""

import csv
import random
import shutil
import sys
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

source, target, limit = Path(sys.argv[1]), Path(sys.argv[2]), int(sys.argv[3])


def sample(rows: list, label_of: Callable[[Any], str]) -> list:
    random.Random(0).shuffle(rows)
    counts: Counter[str] = Counter()
    kept = []
    for row in rows:
        counts[label_of(row)] += 1
        if not limit or counts[label_of(row)] <= limit:
            kept.append(row)
    return kept


if (source / "train").is_dir():
    for path in sample(sorted(source.glob("train/*/*")), lambda path: path.parent.name):
        (target / "train" / path.parent.name).mkdir(parents=True, exist_ok=True)
        shutil.copyfile(path, target / path.relative_to(source))
    shutil.copytree(source / "test", target / "test")
else:
    target.mkdir(parents=True)
    with open(source / "train.csv", encoding="utf-8", newline="") as file:
        header, *rows = csv.reader(file)
    with open(target / "train.csv", "w", encoding="utf-8", newline="") as file:
        csv.writer(file).writerows([header, *sample(rows, lambda row: row[-1])])
    shutil.copyfile(source / "test.csv", target / "test.csv")
