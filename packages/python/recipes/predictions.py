"""Writes each row of the user's file with its prediction, and continues after the last whole row after a restart."""

import json
import os
import time
from collections import Counter
from collections.abc import Callable, Iterator
from itertools import islice
from pathlib import Path
from typing import Any

from label_scores import score
from spreadsheet import SpreadsheetWriter

OUTPUT = Path(os.environ.get("DEKUPER_OUTPUT_DIR", "output"))
TABLE = json.loads(Path("data/table.json").read_bytes())
# One line for each row that is done. The digest keeps a resumed run from taking the answers to another file.
ANSWERS = Path(os.environ.get("CHECKPOINT_DIR", "checkpoints"), f"answers-{os.environ['DATA_VERSION']}.jsonl")
LOG_EVERY_SECONDS = 10
CUT_PARTS = {"truncated": "input", "unfinished": "answer"}


def read_lines(path: Path | str) -> Iterator[dict]:
    with open(path, "rb") as file:
        yield from map(json.loads, file)


def count_answers() -> int:
    """Also removes a line that a stop has cut short."""
    ANSWERS.parent.mkdir(parents=True, exist_ok=True)
    count = size = 0
    with open(ANSWERS, "ab+") as file:
        file.seek(0)
        for line in file:
            if line.endswith(b"\n"):
                count, size = count + 1, size + len(line)
        file.truncate(size)
    return count


def answer_all(answer: Callable[[list[dict]], list[dict]], batch_size: int) -> None:
    """`answer` returns a `prediction` for each input, and perhaps a list of `flags` and the labels' ranked `scores`."""
    done = count_answers()
    if done:
        print(f"Resuming after row {done}.")
    rows = islice(read_lines("data/rows.jsonl"), done, None)
    due = 0.0
    with open(ANSWERS, "a", encoding="utf-8") as file:
        while batch := list(islice(rows, batch_size)):
            inputs = [row["input"] for row in batch if "input" in row]
            answers = iter(answer(inputs) if inputs else [])
            file.writelines(json.dumps(next(answers) if "input" in row else {}) + "\n" for row in batch)
            file.flush()
            done += len(batch)
            if time.monotonic() >= due or done == TABLE["rows"]:
                print(f"step {done}/{TABLE['rows']}", flush=True)
                due = time.monotonic() + LOG_EVERY_SECONDS


def added_values(row: dict, answer: dict) -> dict[str, Any]:
    """Returns what the result may add to a row, by the keys of `csvColumns` and `jsonlKeys`."""
    if "prediction" not in answer:
        return {}
    values = {
        "prediction": answer["prediction"],
        "scores": answer.get("scores"),
        "cut": " and ".join(CUT_PARTS[flag] for flag in answer.get("flags", [])) or None,
        "correct": row["label"] == answer["prediction"] if "label" in row else None,
    }
    for rank, (label, probability) in enumerate(answer.get("scores", {}).items()):
        name = "runner_up" if rank == 1 else f"runner_up_{rank}"
        values |= {name: label, f"{name}_confidence": probability} if rank else {"confidence": probability}
    return values


def cell_of(value: Any) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, float):
        # With four digits, no spreadsheet takes the number for a date or for thousands.
        return f"{value:.4f}".replace(".", TABLE["decimalMark"])
    return value or ""


def to_json(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def padded(cells: list[str]) -> list[str]:
    return cells + [""] * (len(TABLE["columns"]) - len(cells))


def original_of(row: dict) -> tuple[list[str], str]:
    """Returns the row as cells and as JSON. The client has spelled both, so that Python respells no number."""
    if "cells" in row:
        cells = padded(row["cells"])
        return cells, to_json(dict(zip(TABLE["columns"], cells)))
    texts = json.loads(row["record"]) | row["texts"]
    return [texts.get(name, "") for name in TABLE["columns"]], row["record"]


def write_result() -> None:
    counts: Counter[str] = Counter()
    guesses, truth = [], []
    # Without the byte order mark, Excel reads UTF-8 as a legacy encoding.
    with (
        open(OUTPUT / "predictions.csv", "w", encoding="utf-8-sig", errors="backslashreplace", newline="") as table,
        open(OUTPUT / "predictions.jsonl", "w", encoding="utf-8", errors="backslashreplace") as lines,
    ):
        writer = SpreadsheetWriter(table, TABLE["separator"])
        for title in TABLE["above"]:
            writer.write(title)
        if TABLE["header"] is not None:
            writer.write([*padded(TABLE["header"]), *TABLE["csvColumns"].values()])
        for row, answer in zip(read_lines("data/rows.jsonl"), read_lines(ANSWERS), strict=True):
            cells, record = original_of(row)
            values = added_values(row, answer)
            writer.write([*cells, *(cell_of(values.get(key)) for key in TABLE["csvColumns"])])
            added = to_json({name: values.get(key) for key, name in TABLE["jsonlKeys"].items()})
            print("{" + ",".join(filter(None, (record[1:-1], added[1:-1]))) + "}", file=lines)
            if "isFiller" not in row:
                counts.update(["predicted" if values else "skipped", *answer.get("flags", [])])
            if values and "label" in row and "isTrained" not in row and "correct" in TABLE["csvColumns"]:
                guesses.append(answer["prediction"])
                truth.append(row["label"])
    report = {
        "version": 1,
        **{name: counts[name] for name in ("predicted", "skipped", *CUT_PARTS)},
        "escaped": writer.escaped,
        "file": TABLE.get("file"),
        **({"scores": {"rows": len(truth), **score(guesses, truth)}} if truth else {}),
    }
    (OUTPUT / "predict.json").write_text(json.dumps(report, indent=2))
