import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { tellEachSecond } from "../src/progress.ts";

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
});
