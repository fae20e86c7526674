import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { shareProgress, tellEachSecond } from "../src/progress.ts";

describe("progress", () => {
  it("comes at once and each second while the work goes on", async (t) => {
    t.mock.timers.enable({ apis: ["setInterval"] });
    const lines: string[] = [];
    const work = Promise.withResolvers<string>();
    let step = 0;
    const told = tellEachSecond(
      (line) => lines.push(line),
      () => `step ${step}`,
      () => work.promise,
    );
    step = 1;
    t.mock.timers.tick(1000);
    work.resolve("done");
    assert.equal(await told, "done");
    t.mock.timers.tick(5000);
    assert.deepEqual(lines, ["step 0", "step 1"]);
  });

  it("of steps side by side is one line, without those that have ended", async () => {
    const lines: string[] = [];
    const withProgress = shareProgress((line) => lines.push(line));
    await withProgress(async (tell) => {
      tell("long 1");
      await withProgress(async (tellToo) => tellToo("short"));
      tell("long 2");
    });
    assert.deepEqual(lines, ["long 1", "long 1; short", "long 2"]);
  });
});
