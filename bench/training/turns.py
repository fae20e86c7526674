import itertools
import os
import time


def steps_in_turns(side: int, seconds: float):
    """Yields step numbers in the even turns (side 0) or the odd ones. Rank 0 prints the steps of each turn."""
    step = 0
    for turn in itertools.count(int(time.time() / seconds)):
        if turn % 2 != side:
            continue
        time.sleep(max(0, turn * seconds - time.time()))
        before = step
        while time.time() < (turn + 1) * seconds:
            step += 1
            yield step
        if os.environ["RANK"] == "0":
            print(f"turn {turn} {step - before}")


