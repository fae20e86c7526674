import { deepEqual } from "node:assert/strict";
import { it } from "node:test";
import { budgetAfter } from "../../src/model/budget.ts";

it("a budget allows costs up to exactly what remains of it", () => {
  const { remaining, excess, allows, rateFor, secondsAt } = budgetAfter(100n, 40n);
  deepEqual([remaining, excess, allows(60n), allows(61n)], [60n, 0n, true, false]);
  deepEqual([rateFor(7_200), secondsAt(120n), secondsAt(0n)], [30n, 1_800, Number.POSITIVE_INFINITY]);
});

it("an exceeded budget has nothing left, and names its excess", () => {
  const { remaining, excess, allows, rateFor, secondsAt } = budgetAfter(100n, 130n);
  deepEqual([remaining, excess, allows(0n), rateFor(60), secondsAt(1n)], [0n, 30n, false, 0n, 0]);
});

it("no budget allows anything", () => {
  const { remaining, excess, allows, rateFor } = budgetAfter(undefined, 130n);
  deepEqual([remaining, excess, allows(10n ** 30n), rateFor(60)], [undefined, 0n, true, undefined]);
});
