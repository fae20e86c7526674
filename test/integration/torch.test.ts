import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import { TestMarket } from "../kit/market.ts";
import { root } from "../lib/run-suite.ts";

it("dekuper.torch passes the tests of packages/python/test in a real pod", async (t) => {
  await using network = await TestMarket.open({ providers: 1, images: ["busybox", "torch"] });
  const run = await network.start({
    script: "cd test && python3 -B -m unittest --verbose",
    resources: { memory: "2Gi", storage: "256Mi" },
    more: {
      template: "pytorch",
      inputs: [join(root, "packages/python/test")],
      env: { OMP_NUM_THREADS: "1" },
    },
  });
  const { log } = await network.result(run);
  t.diagnostic(/^(Ran [1-9]\d* tests .*)\n\nOK$/m.exec(log)?.[1] ?? assert.fail(log));
});
