import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { curvesCsv } from "../../../src/index.ts";
import { groupIntoCurves, type OnPoint } from "../../../src/task/curves/curves.ts";
import { sketchCurves } from "../../../src/task/curves/points.ts";
import { search } from "./found.ts";

const textOf = async (pieces: AsyncIterable<string>): Promise<string> =>
  (await Array.fromAsync(pieces)).join("");

describe("curves that are read in bounded memory", () => {
  it("are the same as those that are held whole, in any order of steps and with any size of page", async () => {
    const point = fc.tuple(fc.constantFrom("a", "b"), fc.nat(30), fc.nat(99));
    const points = fc.array(point, { maxLength: 80, size: "max" });
    const property = fc.asyncProperty(points, fc.integer({ min: 4, max: 90 }), async (all, pagePoints) => {
      const report = (onPoint: OnPoint): void => {
        for (const one of all) onPoint(...one);
      };
      const [whole, source] = [groupIntoCurves(report), async (onPoint: OnPoint) => report(onPoint)];
      assert.deepEqual(await sketchCurves(source, { pagePoints }), whole);
      const valueAt = (name: string, at: number) =>
        whole.get(name)?.find(({ step }) => step === at)?.value ?? "";
      const steps = [...new Set(all.map(([, step]) => step))].sort((one, other) => one - other);
      assert.equal(
        await textOf(curvesCsv({ curves: whole, pointsOf: () => source }, ["a", "b"], pagePoints)),
        `step,a,b\r\n${steps.map((step) => `${step},${valueAt("a", step)},${valueAt("b", step)}\r\n`).join("")}`,
      );
    });
    await fc.assert(property, { seed: 1, numRuns: 200 });
  });

  it("keep the exact last and best values, when a restart has replaced the best so far", async () => {
    const curves = await sketchCurves(async (onPoint) => {
      const lows: Record<number, number> = { 30001: 0.2, 30002: 0.1 };
      for (let step = 1; step <= 40_000; step++) onPoint("loss", step, lows[step] ?? 1 + (step % 7));
      for (let step = 30_002; step <= 60_000; step++) onPoint("loss", step, step < 51_234 ? 5 : Number.NaN);
    });
    const loss = curves.get("loss") ?? [];
    assert.ok(loss.length <= 10_000);
    assert.deepEqual(
      loss.filter(({ value }) => value < 1),
      [{ step: 30_001, value: 0.2 }],
    );
    assert.deepEqual(
      [loss.find(({ value }) => Number.isNaN(value))?.step, loss.at(-1)?.step],
      [51_234, 60_000],
    );
  });

  it("are limited in number, except for those that are asked for", async () => {
    const lines = Array.from({ length: 3_000 }, (_, step) => `{"step": ${step}, "m${step}": 1}`).join("\n");
    const { curves } = await search({ "metrics.jsonl": lines }, "", ["m2999"]);
    assert.deepEqual([curves.size, curves.has("m2999")], [2_001, true]);
  });
});

describe("the CSV of a run's curves", () => {
  it("has every point of a curve that is drawn thinned", async () => {
    const rows = Array.from({ length: 25_000 }, (_, step) => `${step},${step % 10}\r\n`).join("");
    const found = await search({ "log.csv": `step,loss\r\n${rows}` });
    assert.ok((found.curves.get("loss")?.length ?? 0) <= 10_000);
    assert.equal(await textOf(curvesCsv(found)), `step,loss\r\n${rows}`);
  });

  it("joins the sources by step, and has no formulas", async () => {
    const found = await search(
      { "metrics.jsonl": '{"step": 2, "=cmd()": -0.5, "a,b": -Infinity}' },
      "step 1 loss nan",
    );
    assert.equal(
      await textOf(curvesCsv(found)),
      "step,'=cmd(),\"a,b\",loss\r\n1,,,NaN\r\n2,-0.5,'-Infinity,\r\n",
    );
  });
});
