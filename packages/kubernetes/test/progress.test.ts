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

  it("of steps side by side follows one until it ends, and counts those that have ended", async () => {
    const lines: string[] = [];
    const withProgress = shareProgress((line) => lines.push(line));
    const [first, second] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const steps = Object.entries({ first, second }).map(([name, { promise }]) =>
      withProgress(async (tell) => {
        await Promise.resolve();
        tell(name);
        await promise;
      }),
    );
    await withProgress(async () => undefined);
    first.resolve();
    await steps[0];
    second.resolve();
    await steps[1];
    assert.deepEqual([...new Set(lines)], ["[0/3] first", "[1/3] first", "[2/3] second"]);
  });
});
