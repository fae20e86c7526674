import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import { describe, it } from "node:test";
import { joinFoundCurves, outputInMemory, searchOutput } from "@dekuper/client/internal/progress";
import { curvesCsv, type FoundCurves } from "@dekuper/protocol";
import { withChartPoints } from "../../../features/charts/exported-curves.ts";

const read = (rows: string) =>
  searchOutput(outputInMemory(new Map([["log.csv", Buffer.from(`step,loss\n${rows}`)]])));

describe("the CSV of a run's charts", () => {
  const charts = new Map([["loss", [1, 4].map((step) => ({ step, value: step }))]]);
  async function exported(files: FoundCurves | undefined) {
    const { found, isWhole } = withChartPoints(files, charts);
    return [(await text(curvesCsv(found))).trim().replaceAll("\r\n", " "), isWhole];
  }

  it("has every point of the run and of the one that it resumes", async () => {
    const joined = joinFoundCurves(await read("1,1\n2,2\n3,9\n5,9"), await read("3,3\n4,4"));
    assert.deepEqual(await exported(joined), ["step,loss 1,1 2,2 3,3 4,4", true]);
  });

  it("has the charts' points where no file could be read", async () => {
    assert.deepEqual(await exported(await read("3,3\n4,4")), ["step,loss 1,1 3,3 4,4", false]);
    assert.deepEqual(await exported(undefined), ["step,loss 1,1 4,4", false]);
  });
});
