import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { incidentsSchema } from "@dekuper/protocol";
import { describeIncidents, type Incident } from "../../src/model/incidents.ts";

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
