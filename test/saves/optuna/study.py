"""Runs an Optuna study in SQLite until it is killed. Each start first reports what it finds."""

import json
import os
import random
import sqlite3
import time
from contextlib import closing

import dekuper
import optuna

DATABASE = os.path.join(os.environ["CHECKPOINT_DIR"], "study.db")
TRIALS_PER_MILESTONE = 12


def predictions(x: float) -> str:
    return random.Random(x).randbytes(50_000).hex()


def objective(trial: optuna.Trial) -> float:
    x = trial.suggest_float("x", -10, 10)
    trial.set_user_attr("predictions", predictions(x))
    time.sleep(0.3)
    return x * x


def train() -> None:
    study.optimize(objective, n_trials=1)
    values.append(study.get_trials(deepcopy=False)[-1].value)
    print("step", len(values), flush=True)


with closing(sqlite3.connect(DATABASE)) as database:
    (integrity,) = database.execute("pragma integrity_check").fetchone()
optuna.logging.set_verbosity(optuna.logging.WARNING)
study = optuna.create_study(study_name="study", storage=f"sqlite:///{DATABASE}", load_if_exists=True)
trials = study.get_trials(states=[optuna.trial.TrialState.COMPLETE])
values = [trial.value for trial in trials]
found = {
    "pid": os.getpid(),
    "integrity": integrity,
    "bytes": os.path.getsize(DATABASE),
    "phase": study.user_attrs.get("phase"),
    "values": values,
    "damaged": [t.number for t in trials if t.user_attrs["predictions"] != predictions(t.params["x"])],
}
print("found", json.dumps(found), flush=True)

for _ in range(TRIALS_PER_MILESTONE):
    train()
# Copying the model takes long enough for the database to change meanwhile.
with open(os.path.join(os.environ["CHECKPOINT_DIR"], "best.pt"), "wb") as model:
    model.write(os.urandom(96 << 20))
study.set_user_attr("phase", "before the commit")
if os.environ["COMMITS"] == "yes":
    dekuper.commit()
study.set_user_attr("phase", "after the commit")
milestone = json.dumps(values)
train()
print("milestone", milestone, flush=True)
while int(os.environ["ATTEMPT"]) < int(os.environ["LAST_ATTEMPT"]):
    train()
