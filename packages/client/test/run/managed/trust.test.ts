import { deepEqual } from "node:assert/strict";
import { describe, it } from "node:test";
import { trustedNodes } from "../../../src/run/managed/proposal.ts";
import { withControllerReport } from "../../../src/run/managed/report.ts";
import { newRecord } from "../../../src/run/phase.ts";
import type { PreparedTask } from "../../../src/task/task.ts";
import { address, aNetwork, aRun } from "../../builders.ts";

const [added, stranger, lab] = [address(1), address(4), address(5)];
const network = aNetwork({ endorsers: [{ address: lab }] });

describe("a managed run's trust", () => {
  it("takes a controller from the user's own nodes, and not from endorsers or `anyone`", () => {
    const task = { choice: { trust: "anyone", among: [stranger] } } as unknown as PreparedTask;
    deepEqual([trustedNodes(network, task), trustedNodes(network, task, [], [added])], [[], [added]]);
  });

  it("is not widened by the controller's report", () => {
    const run = { ...aRun(), choice: { only: [stranger], trust: "anyone" as const } };
    const record = newRecord({ id: run.taskId, consumer: run.consumer, name: "job", createdAt: 0 });
    const move = { id: "1", kind: "move", site: 0, from: "", trust: "anyone" } as const;
    const reported = { ...record, run, wishes: [move] };
    const task = { spec: run.spec, prepaid: 60, choice: { never: [added] } };
    const own = withControllerReport({ ...record, task }, reported, false);
    deepEqual([own.run?.choice, own.wishes], [task.choice, [{ ...move, trust: undefined }]]);
    deepEqual(withControllerReport(record, reported, false).run?.choice, { among: [stranger] });
  });
});
