import { deepEqual, equal, ok, throws } from "node:assert/strict";
import { describe, it } from "node:test";
import { leaseSeconds } from "@dekuper/protocol";
import { budgetForMove } from "../../src/lease/move/funding.ts";
import { priceAt } from "../../src/lease/order/limits.ts";
import { agreedBudgetOf, budgetOf, chosenBudgetOf } from "../../src/run/budget.ts";
import { withReport } from "../../src/run/managed/report.ts";
import { newRecord } from "../../src/run/phase.ts";
import type { ExtendRequest, RunRecord } from "../../src/run/record.ts";
import { recordText } from "../../src/run/record-format.ts";
import { MOVE_UNCONFIRMED_ERROR as REFUSAL, withSettledRequest } from "../../src/run/steps/requests.ts";
import { aRun } from "../builders.ts";

const run = aRun();
const aRecord = (more: Partial<RunRecord> = {}): RunRecord =>
  newRecord({ id: run.taskId, consumer: run.consumer, name: "job", createdAt: 0, run, ...more });
const extension = (id: string, budget?: string): ExtendRequest => ({
  id,
  kind: "extend",
  seconds: 60,
  budget,
});
const withOpen = (record: RunRecord, request: ExtendRequest): RunRecord => ({
  ...record,
  wishes: [...record.wishes, request],
});

describe("a run's budget", () => {
  it("is stored once, although an order returns the run with a copy", () => {
    const ordered = { ...run, budget: 7_654_321n };
    const pending = {
      kind: "move",
      lease: run.leases[0] as (typeof run.leases)[0],
      before: ordered,
    } as const;
    const text = recordText.encode(
      aRecord({ run: ordered, pending, budget: agreedBudgetOf(ordered.budget) }),
    );
    equal(text.match(/7654321/g)?.length, 1);
    equal(budgetOf(recordText.decode(text)), ordered.budget);
    throws(() => recordText.decode(text.replace("7654321", "much")), { code: "STATE_DAMAGED" });
  });

  it("keeps a raise through any number of later requests, and loses a refused one", () => {
    const [raise, refused] = [extension("raise", "200"), extension("refused", "300")];
    let record = withSettledRequest(withOpen(aRecord({ budget: agreedBudgetOf(100n) }), raise), raise, 1);
    record = withOpen(record, refused);
    for (let count = 0; count < 20; count++) {
      const request = extension(`${count}`);
      record = withSettledRequest(withOpen(record, request), request, 1);
    }
    equal(budgetOf(record), 300n);
    record = withSettledRequest(record, refused, 1, REFUSAL);
    deepEqual([budgetOf(record), chosenBudgetOf(record)], [200n, 100n]);
  });

  it("comes from a controller's report only on a machine that does not know it", () => {
    const reported = aRecord({ budget: agreedBudgetOf(900n) });
    equal(budgetOf(withReport(aRecord({ budget: agreedBudgetOf(100n) }), reported)), 100n);
    equal(budgetOf(withReport(aRecord(), reported)), 900n);
  });

  it("by default pays for a move to a provider at 1.8 times the price, however short the run is", () => {
    for (const duration of [60, 300, 900, 1_200, 3_600, 86_400]) {
      const { atMost } = priceAt({ order: { duration: leaseSeconds({ duration }) } }, 1_000_000n);
      ok(atMost >= budgetForMove({ duration }, 1_000_000n, 1_800_000n), `${duration} s`);
    }
  });
});
