import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { incidentsSchema } from "@dekuper/protocol";
import { describeIncidents, type Incident } from "../../src/model/incidents.ts";
import { incompleteResultError } from "../../src/model/verdict.ts";

describe("a run's incidents", () => {
  it("name a refused host only if it is safe to suggest in a command", () => {
    const refusal = { kind: "host-refused", count: 2, reason: "private", host: "a.example", port: 80 };
    const others = ["a b", "--yes", "***.example"].map((host) => ({ ...refusal, host }));
    assert.deepEqual(incidentsSchema.parse([refusal, ...others]), [refusal]);
  });

  it("are described once for all workers", () => {
    const incidents = [0, 2].flatMap((rank): Incident[] => [
      { rank, count: 2, kind: "memory-kill" },
      { rank, count: 1, kind: "not-run", reason: "not-found", program: "srun", script: "job.sh", line: 7 },
    ]);
    assert.deepEqual(describeIncidents(incidents), [
      "The task ran out of memory on workers 0, 2, and the kernel killed 4 processes.",
      "Line 7 of job.sh could not run on workers 0, 2: `srun` was not found.",
    ]);
  });

  it("make a success incomplete after an ignored crash, and say where it was", () => {
    const crash = {
      kind: "crash",
      count: 1,
      command: "python3 train.py",
      exitCode: 1,
      script: "run.sh",
      line: 1,
    };
    const problemOf = (more: object) =>
      incompleteResultError({
        incidents: incidentsSchema.parse([{ ...crash, ...more }]).map((one) => ({ ...one, rank: 0 })),
      })?.message;
    assert.equal(
      problemOf({ error: "RuntimeError", place: "train.py:3" }),
      "The result is incomplete: `python3 train.py` failed with RuntimeError at train.py:3, and line 1 of run.sh ignored that.",
    );
    assert.match(
      problemOf({ count: 2, script: undefined }) ?? "",
      /failed 2 times with exit code 1, and the command ignored/,
    );
  });

  it("leave a success alone if its script had finished but could not exit", () => {
    const incidents: Incident[] = [
      { rank: 0, count: 1, kind: "exit-blocked", command: "python train.py", place: "train.py:7, in flush" },
    ];
    assert.equal(incompleteResultError({ incidents }), undefined);
    assert.deepEqual(describeIncidents(incidents), [
      "`python train.py` had finished, but could not exit and was ended. It waited at train.py:7, in flush.",
    ]);
  });

  it("do not call a process killed while its machine is kept", () => {
    const left: Incident[] = [{ rank: 0, count: 1, kind: "left-running", command: "python train.py" }];
    assert.match(describeIncidents(left).join(), /and was killed: `python train.py`/);
    assert.match(describeIncidents(left, { isKept: true }).join(), /will be killed by the next run/);
  });

  it("are skipped if their kind is unknown or they hold control characters", () => {
    const kill = { kind: "memory-kill", count: 1 };
    const sent = [{ kind: "newer" }, { kind: "left-running", count: 1, command: "\x1b[2J" }, kill];
    assert.deepEqual(incidentsSchema.parse(sent), [kill]);
  });
});
