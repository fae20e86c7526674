"""Writes each row of the user's file with its prediction, and continues after the last whole row after a restart."""

import csv
import json
import os
import re
import time
from collections import Counter
from collections.abc import Callable, Iterator
from itertools import islice
from pathlib import Path
from typing import Any

OUTPUT = Path(os.environ.get("DEKUPER_OUTPUT_DIR", "output"))
TABLE = json.loads(Path("data/table.json").read_bytes())
# One line for each row that is done. The digest keeps a resumed run from taking the answers to another file.
ANSWERS = Path(os.environ.get("CHECKPOINT_DIR", "checkpoints"), f"answers-{os.environ['DATA_VERSION']}.jsonl")
LOG_EVERY_SECONDS = 10
# The same rule as in the client's CSV files (OWASP, CSV injection).
FORMULA = re.compile(r"\s*[=+\-@\t\r\n|]")
NUMBER = re.compile(r"-?[0-9]+(\.[0-9]+)?")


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
    """`answer` returns a `prediction` for each input, and perhaps a `confidence` and a list of `flags`."""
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


def write_result() -> None:
    """The JSONL file has the exact values. In the CSV file, an apostrophe keeps text from becoming a formula."""
    added = TABLE["added"]
    names = [*TABLE["columns"], *added.values()]
    counts: Counter[str] = Counter()

    def escaped(value: Any) -> Any:
        if isinstance(value, str) and FORMULA.match(value) and not NUMBER.fullmatch(value):
            counts["escaped"] += 1
            return f"'{value}"
        return value

    # Without the byte order mark, Excel reads UTF-8 as a legacy encoding.
    with (
        open(OUTPUT / "predictions.csv", "w", encoding="utf-8-sig", errors="backslashreplace", newline="") as table,
        open(OUTPUT / "predictions.jsonl", "w", encoding="utf-8", errors="backslashreplace") as lines,
    ):
        writer = csv.writer(table)
        writer.writerow(map(escaped, names))
        for row, answer in zip(read_lines("data/rows.jsonl"), read_lines(ANSWERS), strict=True):
            # The record is JSON as text, and `cells` has its values that are not strings, so no number is respelled.
            own = {name: answer.get(key) for key, name in added.items()}
            members = (row["record"][1:-1], json.dumps(own, ensure_ascii=False, separators=(",", ":"))[1:-1])
            print("{" + ",".join(filter(None, members)) + "}", file=lines)
            values = {**json.loads(row["record"]), **own}
            writer.writerow(row["cells"][name] if name in row["cells"] else escaped(values.get(name)) for name in names)
            counts.update(["predicted" if "prediction" in answer else "skipped", *answer.get("flags", [])])
    report = {name: counts[name] for name in ("predicted", "skipped", "truncated", "unfinished", "escaped")}
    (OUTPUT / "predict.json").write_text(json.dumps({"version": 1, **report}, indent=2))
