import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { FAULTS, rowOf } from "./matrix.ts";
import { openJudgeMarket, playRow } from "./trial.ts";

const market = await openJudgeMarket();
after(() => market[Symbol.asyncDispose]());

// Whether a time limit hits the save depends on the machine's load, so only `npm run judge` plays that.
describe("the judge", { concurrency: true }, () => {
  for (const fault of FAULTS.filter((one) => one !== "time-limit"))
    it(`aims a ${fault} at the fourth save, which the restart then lacks`, async () => {
      const env = { KIND: "lightning", FAULT: fault, CADENCE: "often", POINT: "1", STEPS: "yes" } as const;
      const row = { ...rowOf(1, "lightning", fault), folder: "out", env };
      const verdict = await playRow(await market.consumer(), row);
      assert.match(verdict ?? "", /^loaded [23]$/);
    });
});
