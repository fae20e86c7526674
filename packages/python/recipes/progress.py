"""Says what a recipe is doing, so that a long step does not look like a hang. Only work that advances prints a line."""

import os
import time
from collections.abc import Iterator, Sequence
from typing import TypeVar

Item = TypeVar("Item")

EVERY_SECONDS = 10


def say(line: str) -> None:
    if os.environ.get("RANK", "0") == "0":
        print(line, flush=True)


class Meter:
    """Stays silent about a step that is over soon."""

    def __init__(self, doing: str) -> None:
        self.doing, self.shown, self.due = doing, "", time.monotonic() + EVERY_SECONDS

    def show(self, done: str) -> None:
        if done != self.shown and time.monotonic() >= self.due:
            say(f"{self.doing} ({done}).")
            self.shown, self.due = done, time.monotonic() + EVERY_SECONDS


def counted(doing: str, items: Sequence[Item]) -> Iterator[Item]:
    meter = Meter(doing)
    for done, item in enumerate(items):
        meter.show(f"{done / len(items):.0%} done")
        yield item
