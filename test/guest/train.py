"""A deterministic training that waits at some steps for the test to interrupt it. It saves on SIGTERM, and once by itself."""

import hashlib
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

LAST_STEP = 60
SAVES_AT = 30
# Where a start waits, by the step from which it began.
WAITS_AT = {0: 20, 20: 35, 30: 50}

checkpoint = Path(os.environ["CHECKPOINT_DIR"], "last.txt")
step, weights = 0, ""
if checkpoint.exists():
    saved_step, weights = checkpoint.read_text().split()
    step = int(saved_step)


def say(line):
    """The log is encrypted on the machine, so the test reads a copy."""
    print(line, flush=True)
    with open("/tmp/said.txt", "a") as copy:
        print(line, file=copy)


def save():
    checkpoint.write_text(f"{step} {weights}")


def save_and_exit(*_):
    save()
    sys.exit(143)


say(f"began after step {step}")
signal.signal(signal.SIGTERM, save_and_exit)
waits_at = WAITS_AT.get(step)
while step < LAST_STEP:
    step += 1
    weights = hashlib.sha256(f"{weights} {step}".encode()).hexdigest()
    if step == SAVES_AT:
        save()
        subprocess.run(["dekuper-commit"], check=True)
    if step == waits_at:
        say(f"waiting at step {step}")
        while True:
            time.sleep(1)

Path("weights.txt").write_text(weights)
